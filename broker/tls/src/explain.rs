//! What a failed handshake means, and what to do about it: for the log of whoever refused, and of whoever was refused.

use std::io;

use rustls::{AlertDescription, CertificateError, Error};

use super::validity::shown;

/// `None` where TLS is not the reason.
pub fn explain(error: &io::Error) -> Option<String> {
    let error = error.get_ref()?.downcast_ref::<Error>()?;
    Some(match error {
        Error::AlertReceived(alert) => was_refused(*alert),
        Error::InvalidMessage(_) => "it does not speak TLS".to_owned(),
        Error::PeerIncompatible(reason) => {
            format!("it speaks another TLS than 1.3 as it is spoken here: {reason:?}")
        }
        error => explain_certificate(error),
    })
}

/// What is wrong with a certificate that was shown here.
pub fn explain_certificate(error: &Error) -> String {
    use CertificateError as Why;
    let why = match error {
        Error::NoCertificatesPresented => {
            return "it shows no certificate: name one in ssl.keystore.location there".to_owned();
        }
        Error::InvalidCertificate(why) => why,
        other => return format!("TLS failed: {other}"),
    };
    match why {
        Why::ExpiredContext { not_after, .. } => format!(
            "its certificate has expired, at {}: renew it there",
            shown(not_after.as_secs())
        ),
        Why::NotValidYetContext { not_before, .. } => format!(
            "its certificate is not valid before {}: look at the clocks",
            shown(not_before.as_secs())
        ),
        Why::UnknownIssuer => "its certificate is not signed by an authority of ssl.truststore here: add that authority here, or have it signed by one that is".to_owned(),
        Why::NotValidForNameContext { expected, presented } => format!(
            "its certificate is for {}, and it is found at {}: have one made with that in subjectAltName there",
            match presented.is_empty() {
                true => "no host".to_owned(),
                false => presented.join(", "),
            },
            expected.to_str()
        ),
        Why::InvalidPurposeContext { .. } | Why::InvalidPurpose => "its certificate is not for both ends of a connection, as a broker's must be: have one made there whose extendedKeyUsage has serverAuth and clientAuth".to_owned(),
        other => format!("its certificate is not accepted: {other}"),
    }
}

/// The other side says little: just of which kind the reason is. Its own log has more.
fn was_refused(alert: AlertDescription) -> String {
    let why = match alert {
        AlertDescription::CertificateExpired => {
            "which has expired there, or is not valid yet: renew it here, or look at the clocks"
        }
        AlertDescription::UnknownCA => {
            "whose authority is not in its ssl.truststore: add it there, or have it signed by one that is"
        }
        AlertDescription::BadCertificate => {
            "which is not for the host at which this one is found: have one made with that in subjectAltName here"
        }
        AlertDescription::CertificateRequired => {
            "which was not shown: name it in ssl.keystore.location here"
        }
        AlertDescription::UnsupportedCertificate => {
            "which is not for both ends of a connection: have one made here whose extendedKeyUsage has serverAuth and clientAuth"
        }
        AlertDescription::ProtocolVersion => {
            return "it does not speak TLS 1.3 to this broker".to_owned();
        }
        other => return format!("it ended TLS: {other:?}; its log may say why"),
    };
    format!("it refuses this broker's certificate, {why}")
}
