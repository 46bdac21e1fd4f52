//! From when until when a certificate is valid.

use std::time::Duration;

use pkcs8::der::asn1::{AnyRef, GeneralizedTime, UtcTime};
use pkcs8::der::{self, DateTime, Decode as _, SliceReader, Tag, Tagged as _};

/// Of what is left of a certificate's life, the part that is short; and no more than this is.
const LAST_PART: u64 = 5;
const MOST_NOTICE_SECONDS: u64 = 30 * 24 * 3600;

/// Seconds since 1970.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Validity {
    pub from: u64,
    pub until: u64,
}

impl Validity {
    /// A certificate is a sequence whose first part is a sequence: version, which may be missing, serial number, algorithm, issuer,
    /// validity, and more (RFC 5280, 4.1).
    pub(super) fn of(certificate: &[u8]) -> der::Result<Validity> {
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

    /// While both hold.
    pub(super) fn and(self, other: Validity) -> Validity {
        Validity {
            from: self.from.max(other.from),
            until: self.until.min(other.until),
        }
    }

    /// Whether it should have been renewed by now: who renews by himself does it earlier.
    pub(super) fn ends_soon(self, now: u64) -> bool {
        let notice = self.until.saturating_sub(self.from) / LAST_PART;
        now.saturating_add(notice.min(MOST_NOTICE_SECONDS)) >= self.until
    }
}

fn seconds(time: AnyRef<'_>) -> der::Result<u64> {
    let since_1970 = match time.tag() {
        Tag::UtcTime => time.decode_as::<UtcTime>()?.to_unix_duration(),
        _ => time.decode_as::<GeneralizedTime>()?.to_unix_duration(),
    };
    Ok(since_1970.as_secs())
}

/// As in `2026-12-18T01:00:00Z`.
pub(super) fn shown(seconds: u64) -> String {
    match DateTime::from_unix_duration(Duration::from_secs(seconds)) {
        Ok(time) => time.to_string(),
        Err(_) => format!("{seconds} s after 1970"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_certificate_ends_soon_in_its_last_fifth_or_month() {
        const DAY: u64 = 24 * 3600;
        let check = |days: u64, first: u64| {
            let validity = Validity {
                from: DAY,
                until: (1 + days) * DAY,
            };
            assert!(!validity.ends_soon((1 + first) * DAY - 1), "{days} days");
            assert!(validity.ends_soon((1 + first) * DAY), "{days} days");
        };
        check(5, 4);
        check(90, 72);
        check(3650, 3620);
    }
}
