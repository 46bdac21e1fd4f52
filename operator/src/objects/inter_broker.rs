//! Whether a broker uses TLS with other brokers, and how a running cluster changes that.

/// The pod annotation that holds the mode with which the pod was created.
pub const TLS_MODE_ANNOTATION: &str = "millrace.dev/inter-broker-tls";

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum TlsMode {
    /// Also the mode of a pod without the annotation.
    #[default]
    Off,
    /// Uses TLS, but falls back to plaintext with brokers that do not.
    Optional,
    Required,
}

impl TlsMode {
    /// Returns the mode for new pods. `Off` and `Required` cannot talk to each other, so all pods
    /// pass through `Optional`.
    pub fn next(wants_tls: bool, mut running: impl Iterator<Item = TlsMode>) -> TlsMode {
        let (target, opposite) = if wants_tls {
            (TlsMode::Required, TlsMode::Off)
        } else {
            (TlsMode::Off, TlsMode::Required)
        };
        if running.any(|mode| mode == opposite) {
            TlsMode::Optional
        } else {
            target
        }
    }

    pub fn name(self) -> &'static str {
        match self {
            TlsMode::Off => "off",
            TlsMode::Optional => "optional",
            TlsMode::Required => "required",
        }
    }

    pub fn from_name(name: &str) -> Option<TlsMode> {
        let all = [TlsMode::Off, TlsMode::Optional, TlsMode::Required];
        all.into_iter().find(|mode| mode.name() == name)
    }
}

#[cfg(test)]
mod tests {
    use super::TlsMode::{self, Off, Optional, Required};

    #[test]
    fn off_and_required_never_run_together() {
        let next =
            |wants_tls, running: &[TlsMode]| TlsMode::next(wants_tls, running.iter().copied());
        assert_eq!(next(true, &[]), Required);
        assert_eq!(next(true, &[Optional, Off]), Optional);
        assert_eq!(next(true, &[Optional, Required]), Required);
        assert_eq!(next(false, &[Optional, Required]), Optional);
        assert_eq!(next(false, &[Optional, Off]), Off);
    }
}
