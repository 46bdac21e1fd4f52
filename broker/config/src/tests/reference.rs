//! Checks that the settings reference page matches the tables.

use crate::reference;
use std::path::Path;

#[test]
fn the_reference_page_is_up_to_date() {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../docs/reference/settings.md");
    let page = reference::page();
    if std::env::var_os("MILLRACE_WRITE_DOCS").is_some() {
        let folder = path.parent().expect("the page has a parent directory");
        std::fs::create_dir_all(folder).expect("the reference directory can be created");
        std::fs::write(&path, &page).expect("the reference can be written");
        return;
    }
    let committed = std::fs::read_to_string(&path).unwrap_or_default();
    assert!(
        committed == page,
        "docs/reference/settings.md is stale; run: \
         MILLRACE_WRITE_DOCS=1 cargo test -p millrace-config reference"
    );
}
