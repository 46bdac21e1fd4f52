//! Logging of watch errors. Watches restart automatically.

use kube::runtime::watcher::Error;

const GONE: u16 = 410;

/// Logs a watch error. `watched` is the URL path of the watched resource.
pub fn log_watch_error(watched: &str, error: &Error) {
    if has_expired(error) {
        tracing::debug!(watched, %error, "watch expired; relisting");
    } else {
        tracing::warn!(watched, %error, "watch failed; restarting it");
    }
}

/// Returns whether the watch's resource version has expired. This is routine: the API server
/// discards old versions after a few minutes, so a watch that saw no changes for that long must
/// relist.
fn has_expired(error: &Error) -> bool {
    match error {
        Error::WatchError(status) => status.code == GONE,
        Error::WatchStartFailed(kube::Error::Api(status))
        | Error::WatchFailed(kube::Error::Api(status)) => status.code == GONE,
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use kube::core::Status;

    fn status_with_code(code: u16) -> Box<Status> {
        let mut status = Status::failure("too old resource version: 87646 (87904)", "Expired");
        status.code = code;
        Box::new(status)
    }

    #[test]
    fn only_410_gone_counts_as_expiry() {
        assert!(has_expired(&Error::WatchError(status_with_code(GONE))));
        let error = kube::Error::Api(status_with_code(GONE));
        assert!(has_expired(&Error::WatchStartFailed(error)));
        assert!(!has_expired(&Error::WatchError(status_with_code(500))));
        assert!(!has_expired(&Error::NoResourceVersion));
    }
}
