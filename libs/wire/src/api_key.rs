//! The APIs of Kafka 4.4 and their versions.

use crate::Error;
use std::fmt;
use std::ops::RangeInclusive;

macro_rules! api_keys {
    ($($name:ident = $key:literal, $first:literal, $last:literal, $flexible:literal;)*) => {
        /// Every API of Kafka 4.4. The four that Kafka 4.0 removed (keys 4 to 7) are listed with an
        /// empty version range. Millrace's own APIs come last.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
        #[repr(i16)]
        pub enum ApiKey {
            $($name = $key,)*
        }

        impl ApiKey {
            const WITH_EXTENSIONS: &[ApiKey] = &[$(ApiKey::$name,)*];

            pub fn name(self) -> &'static str {
                match self {
                    $(ApiKey::$name => stringify!($name),)*
                }
            }

            pub(crate) fn request_name(self) -> &'static str {
                match self {
                    $(ApiKey::$name => concat!(stringify!($name), "Request"),)*
                }
            }

            pub(crate) fn response_name(self) -> &'static str {
                match self {
                    $(ApiKey::$name => concat!(stringify!($name), "Response"),)*
                }
            }

            /// Returns the versions that Kafka 4.4 supports and marks as stable.
            pub fn versions(self) -> RangeInclusive<i16> {
                match self {
                    $(ApiKey::$name => RangeInclusive::new($first, $last),)*
                }
            }

            fn first_flexible_version(self) -> i16 {
                match self {
                    $(ApiKey::$name => $flexible,)*
                }
            }
        }
    };
}

include!(concat!(env!("OUT_DIR"), "/api_keys.rs"));

const KAFKA_API_COUNT: usize = 95;
const FIRST_EXTENSION: ApiKey = ApiKey::WITH_EXTENSIONS[KAFKA_API_COUNT];

impl ApiKey {
    /// All of Kafka's APIs in key order. An API's key is also its index in this slice.
    pub const ALL: &[ApiKey] = ApiKey::WITH_EXTENSIONS.split_at(KAFKA_API_COUNT).0;

    /// Returns whether this is one of Millrace's own APIs.
    pub fn is_extension(self) -> bool {
        self >= FIRST_EXTENSION
    }

    /// Returns the API's position in the generated tables.
    pub(crate) fn index(self) -> usize {
        if self.is_extension() {
            KAFKA_API_COUNT + (self as usize - FIRST_EXTENSION as usize)
        } else {
            self as usize
        }
    }

    /// Returns whether this version uses compact lengths and tagged fields (KIP-482).
    pub fn is_flexible(self, version: i16) -> bool {
        version >= self.first_flexible_version()
    }

    /// Returns the request header version. It is defined even for unsupported API versions, because
    /// the header must be read before the request can be rejected.
    pub fn request_header_version(self, version: i16) -> i16 {
        if self.is_flexible(version) { 2 } else { 1 }
    }

    /// Returns the response header version. ApiVersions always uses version 0, because a client
    /// reads that response before it knows which versions the broker supports.
    pub fn response_header_version(self, version: i16) -> i16 {
        i16::from(self != ApiKey::ApiVersions && self.is_flexible(version))
    }
}

impl TryFrom<i16> for ApiKey {
    type Error = Error;

    fn try_from(key: i16) -> Result<ApiKey, Error> {
        let mut extensions = ApiKey::WITH_EXTENSIONS[KAFKA_API_COUNT..].iter();
        let kafka = usize::try_from(key).ok().and_then(|at| ApiKey::ALL.get(at));
        let found = kafka.or_else(|| extensions.find(|api| **api as i16 == key));
        found.copied().ok_or(Error::UnknownApiKey(key))
    }
}

impl From<ApiKey> for i16 {
    fn from(key: ApiKey) -> i16 {
        key as i16
    }
}

impl fmt::Display for ApiKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn api_keys_map_to_table_positions() {
        assert_eq!(ApiKey::ALL.len(), 95);
        assert_eq!(FIRST_EXTENSION as i16, 31_000);
        for (at, &key) in ApiKey::WITH_EXTENSIONS.iter().enumerate() {
            assert_eq!(key.index(), at);
            assert_eq!(ApiKey::try_from(key as i16), Ok(key));
        }
        for unknown in [-1, 95, i16::MIN, i16::MAX] {
            assert_eq!(
                ApiKey::try_from(unknown),
                Err(Error::UnknownApiKey(unknown))
            );
        }
    }

    #[test]
    fn only_removed_apis_have_no_versions() {
        for &key in ApiKey::ALL {
            let removed = (4..=7).contains(&(key as i16));
            assert_eq!(key.versions().is_empty(), removed, "{key}");
        }
    }

    #[test]
    fn flexible_versions_use_flexible_headers_except_api_versions_response() {
        assert_eq!(ApiKey::Produce.versions(), 3..=13);
        assert_eq!(ApiKey::Produce.request_header_version(8), 1);
        assert_eq!(ApiKey::Produce.request_header_version(9), 2);
        assert_eq!(ApiKey::Produce.response_header_version(8), 0);
        assert_eq!(ApiKey::Produce.response_header_version(9), 1);
        assert_eq!(ApiKey::ApiVersions.request_header_version(3), 2);
        assert_eq!(ApiKey::ApiVersions.response_header_version(5), 0);
        assert_eq!(ApiKey::OffsetDelete.request_header_version(0), 1);
        assert_eq!(
            ApiKey::SaslHandshake.request_header_version(i16::MAX - 1),
            1
        );
    }

    #[test]
    fn unstable_versions_are_excluded() {
        assert_eq!(ApiKey::InitProducerId.versions(), 0..=5);
    }
}
