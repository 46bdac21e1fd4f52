//! The validity period of a certificate.

use std::time::Duration;

use pkcs8::der::asn1::{AnyRef, GeneralizedTime, UtcTime};
use pkcs8::der::{self, DateTime, Decode as _, SliceReader, Tag, Tagged as _};

/// A certificate counts as expiring soon in the last fifth of its lifetime, but for at most
/// `MAX_NOTICE_SECONDS`.
const NOTICE_LIFETIME_DIVISOR: u64 = 5;
const MAX_NOTICE_SECONDS: u64 = 30 * 24 * 3600;

/// A validity period, in seconds since the Unix epoch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Validity {
    pub from: u64,
    pub until: u64,
}

impl Validity {
    /// Extracts the validity period from a DER certificate. A certificate is a sequence whose first
    /// element is a sequence of an optional version, the serial number, the algorithm, the issuer,
    /// the validity and further fields (RFC 5280, section 4.1).
    pub(super) fn from_der(certificate: &[u8]) -> der::Result<Validity> {
        let certificate = AnyRef::from_der(certificate)?;
        let signed = AnyRef::decode(&mut SliceReader::new(certificate.value())?)?;
        let mut fields = SliceReader::new(signed.value())?;
        if AnyRef::decode(&mut fields)?.tag() != Tag::Integer {
            AnyRef::decode(&mut fields)?;
        }
        let [_algorithm, _issuer, validity] = [
            AnyRef::decode(&mut fields)?,
            AnyRef::decode(&mut fields)?,
            AnyRef::decode(&mut fields)?,
        ];
        let mut times = SliceReader::new(validity.value())?;
        Ok(Validity {
            from: seconds(AnyRef::decode(&mut times)?)?,
            until: seconds(AnyRef::decode(&mut times)?)?,
        })
    }

    /// Returns the period in which both are valid.
    pub(super) fn intersect(self, other: Validity) -> Validity {
        Validity {
            from: self.from.max(other.from),
            until: self.until.min(other.until),
        }
    }

    /// Returns whether renewal is overdue. Automatic renewal normally happens before this point.
    pub(super) fn expires_soon(self, now: u64) -> bool {
        let notice = self.until.saturating_sub(self.from) / NOTICE_LIFETIME_DIVISOR;
        now.saturating_add(notice.min(MAX_NOTICE_SECONDS)) >= self.until
    }
}

fn seconds(time: AnyRef<'_>) -> der::Result<u64> {
    let since_epoch = match time.tag() {
        Tag::UtcTime => time.decode_as::<UtcTime>()?.to_unix_duration(),
        _ => time.decode_as::<GeneralizedTime>()?.to_unix_duration(),
    };
    Ok(since_epoch.as_secs())
}

/// Formats a Unix time like `2026-12-18T01:00:00Z`.
pub(super) fn format_time(seconds: u64) -> String {
    match DateTime::from_unix_duration(Duration::from_secs(seconds)) {
        Ok(time) => time.to_string(),
        Err(_) => format!("{seconds} s after 1970"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn certificate_expires_soon_in_its_last_fifth_or_month() {
        const DAY: u64 = 24 * 3600;
        let check = |days: u64, first: u64| {
            let validity = Validity {
                from: DAY,
                until: (1 + days) * DAY,
            };
            assert!(!validity.expires_soon((1 + first) * DAY - 1), "{days} days");
            assert!(validity.expires_soon((1 + first) * DAY), "{days} days");
        };
        check(5, 4);
        check(90, 72);
        check(3650, 3620);
    }
}
