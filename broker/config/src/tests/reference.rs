//! Checks that the settings reference page matches the tables. `make generate` rewrites it.

use crate::reference;
use expect_test::expect_file;

#[test]
fn generated_reference_is_up_to_date() {
    expect_file!["../../../../docs/reference/settings.md"].assert_eq(&reference::page());
}
