//! Confines the connectors that are created or changed through the REST API to some directories.
//!
//! The user who starts the worker has access to its files anyway, so the connectors on the command
//! line are unrestricted. A client of the API gets only the directories in `rest.allowed.paths`.
//! Paths are compared after resolving `..` and symbolic links. They are checked during validation,
//! and the file connectors check them again whenever they open their file.

use crate::settings::{RawConfig, SettingError};
use std::io;
use std::path::{Path, PathBuf};

const MAX_PATH_BYTES: usize = 4096;

/// The local files that a connector's settings may name.
#[derive(Clone, Default)]
pub enum FileAccess {
    #[default]
    Unrestricted,
    Within(Vec<PathBuf>),
}

impl FileAccess {
    pub fn is_restricted(&self) -> bool {
        matches!(self, FileAccess::Within(_))
    }

    /// Returns the path to open, if it is allowed. The error does not reveal whether a file exists.
    pub fn resolve(&self, path: impl AsRef<Path>) -> io::Result<PathBuf> {
        let FileAccess::Within(roots) = self else {
            return Ok(path.as_ref().to_owned());
        };
        let mut roots = roots.iter().filter_map(|root| real_path(root));
        let path = real_path(path.as_ref()).filter(|path| roots.any(|root| path.starts_with(root)));
        let message = "a connector from the REST API may use only the directories in the worker's \
            rest.allowed.paths";
        path.ok_or_else(|| io::Error::new(io::ErrorKind::PermissionDenied, message))
    }

    /// Validates the path in the setting `name`.
    pub fn check(&self, name: &str, path: &str) -> Result<(), SettingError> {
        self.resolve(path)
            .map(drop)
            .map_err(|error| SettingError::new(name, error))
    }

    /// Validates a setting that holds either a truststore's path or certificates as PEM text.
    pub fn check_truststore(&self, name: &str, value: &str) -> Result<(), SettingError> {
        if value.contains("-----BEGIN") {
            Ok(())
        } else {
            self.check(name, value)
        }
    }

    /// Validates the keystores, truststores and token files of the plugin, the converters and the
    /// Kafka clients. This must precede all other validation, which reads some of these files.
    pub fn check_credentials(&self, raw: &RawConfig) -> Result<(), SettingError> {
        if !self.is_restricted() {
            return Ok(());
        }
        raw.iter()
            .try_for_each(|(name, value)| self.check_credential(name, value.trim()))
    }

    fn check_credential(&self, name: &str, value: &str) -> Result<(), SettingError> {
        let is_store = name.ends_with("store.location");
        if value.is_empty() {
            Ok(())
        } else if is_store && name.contains(".override.") {
            self.check(name, value)
        } else if is_store || name.ends_with("schema.registry.ssl.truststore.certificates") {
            self.check_truststore(name, value)
        } else if name.ends_with(".sasl.jaas.config")
            && let Ok(module) = millrace_sasl::jaas::parse(value)
        {
            let mut stores = module
                .options
                .into_iter()
                .filter(|(option, _)| option.ends_with("store.location"));
            stores.try_for_each(|(_, path)| self.check(name, path.trim()))
        } else if name.ends_with(".token.endpoint.url")
            && value.to_ascii_lowercase().starts_with("file:")
        {
            let message = "a connector from the REST API cannot read a token from a file";
            Err(SettingError::new(name, message))
        } else {
            Ok(())
        }
    }
}

/// Resolves a path whose last components may not exist yet. Returns `None` for a dangling link, and
/// for `..` after a missing directory, because their targets are unknown.
fn real_path(path: &Path) -> Option<PathBuf> {
    let path = std::path::absolute(path).ok();
    let mut existing = path
        .as_deref()
        .filter(|path| path.as_os_str().len() < MAX_PATH_BYTES)?;
    let mut missing = Vec::new();
    while existing.symlink_metadata().is_err() {
        missing.push(existing.file_name()?);
        // Without its trailing slash, the path may name a dangling link.
        if existing.components().as_path().is_symlink() {
            return None;
        }
        existing = existing.parent()?;
    }
    let mut real = existing.canonicalize().ok()?;
    real.extend(missing.into_iter().rev());
    Some(real)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::os::unix::fs::symlink;

    #[test]
    fn links_and_parent_components_cannot_leave_the_directory() -> io::Result<()> {
        let root = tempfile::tempdir()?;
        let allowed = root.path().join("data");
        std::fs::create_dir(&allowed)?;
        symlink(root.path(), allowed.join("link"))?;
        symlink(root.path().join("new"), allowed.join("dangling"))?;
        let access = FileAccess::Within(vec![allowed.clone()]);
        for path in ["new", "missing/new", "link/data/new"] {
            access.resolve(allowed.join(path))?;
        }
        for path in [
            "../new",
            "../data2/new",
            "missing/../../new",
            "link/new",
            "dangling",
            "dangling/",
            "dangling/.",
            "/dev/null",
        ] {
            assert!(access.resolve(allowed.join(path)).is_err(), "{path}");
        }
        Ok(())
    }
}
