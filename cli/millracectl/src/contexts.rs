//! Named connection settings on disk.
//!
//! A *context* is a file `NAME.properties` with Kafka's client settings, so it also works as the
//! `--command-config` of Kafka's tools. The file `current` names the selected context. Each file is
//! created with mode 600 and replaced atomically.

use anyhow::{Context as _, Result, ensure};
use millrace_client::properties::Properties;
use millrace_client::wire::properties as format;
use std::io::{self, Write as _};
use std::os::unix::fs::DirBuilderExt as _;
use std::path::PathBuf;
use std::{env, fs};

const SUFFIX: &str = ".properties";
const CURRENT: &str = "current";

fn directory() -> Result<PathBuf> {
    let variable = |name| {
        env::var_os(name)
            .filter(|value| !value.is_empty())
            .map(PathBuf::from)
    };
    let config = variable("XDG_CONFIG_HOME").or_else(|| Some(variable("HOME")?.join(".config")));
    Ok(config
        .context("contexts need the variable HOME or XDG_CONFIG_HOME")?
        .join("millracectl"))
}

pub fn path(name: &str) -> Result<PathBuf> {
    let is_allowed =
        |character: char| character.is_ascii_alphanumeric() || "._-@".contains(character);
    ensure!(
        name.chars().all(is_allowed) && name.starts_with(char::is_alphanumeric),
        "invalid context name '{name}': use letters, digits and ._-@"
    );
    Ok(directory()?.join(format!("{name}{SUFFIX}")))
}

pub fn existing_path(name: &str) -> Result<PathBuf> {
    let path = path(name)?;
    ensure!(
        path.try_exists()?,
        "context {name} does not exist; see `millracectl context list`"
    );
    Ok(path)
}

pub fn names() -> Result<Vec<String>> {
    let mut names = Vec::new();
    for entry in unless_missing(fs::read_dir(directory()?))?
        .into_iter()
        .flatten()
    {
        names.extend(
            entry?
                .file_name()
                .to_string_lossy()
                .strip_suffix(SUFFIX)
                .map(str::to_owned),
        );
    }
    names.sort();
    Ok(names)
}

pub fn load(name: &str) -> Result<Properties> {
    Ok(Properties::read(&existing_path(name)?)?)
}

pub fn save(name: &str, properties: &Properties) -> Result<()> {
    let entries = properties
        .iter()
        .map(|(name, value)| (name.to_owned(), value.to_owned()));
    write(
        path(name)?,
        &format::Properties::from_iter(entries).to_text(),
    )
}

pub fn delete(name: &str) -> Result<()> {
    fs::remove_file(existing_path(name)?)?;
    if selected()?.as_deref() == Some(name) {
        select(None)?;
    }
    Ok(())
}

/// Returns the context that `MILLRACECTL_CONTEXT` names, or else the selected one.
pub fn current() -> Result<Option<String>> {
    match env::var("MILLRACECTL_CONTEXT") {
        Ok(name) if !name.is_empty() => Ok(Some(name)),
        _ => selected(),
    }
}

fn selected() -> Result<Option<String>> {
    let Ok(path) = directory().map(|directory| directory.join(CURRENT)) else {
        return Ok(None);
    };
    let name = unless_missing(fs::read_to_string(&path))
        .with_context(|| format!("cannot read {}", path.display()))?;
    Ok(name
        .map(|name| name.trim().to_owned())
        .filter(|name| !name.is_empty()))
}

pub fn select(name: Option<&str>) -> Result<()> {
    write(directory()?.join(CURRENT), name.unwrap_or_default())
}

fn write(path: PathBuf, text: &str) -> Result<()> {
    let directory = directory()?;
    let replace = || -> io::Result<()> {
        fs::DirBuilder::new()
            .recursive(true)
            .mode(0o700)
            .create(&directory)?;
        // A temporary file has mode 600 from its creation.
        let mut file = tempfile::NamedTempFile::new_in(&directory)?;
        file.write_all(text.as_bytes())?;
        file.as_file().sync_all()?;
        file.persist(&path)?;
        Ok(())
    };
    replace().with_context(|| format!("cannot write {}", path.display()))
}

fn unless_missing<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    match result {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        result => result.map(Some),
    }
}
