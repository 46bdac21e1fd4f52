#!/usr/bin/env bash
# Builds or checks the documentation site, which tools/docs/book.toml configures.
#
#   tools/docs.sh generate   rewrites the CRD reference
#   tools/docs.sh build      builds the site into target/docs
#   tools/docs.sh check      fails on an outdated CRD reference, a page that SUMMARY.md omits, or a
#                            broken link or anchor. Links to other sites are not checked.
set -euo pipefail
cd "$(dirname "$0")/.."

PATH=$(tools/python-env.sh)/bin:$PATH

build_site() {
    MDBOOK_LOG=warn "$(tools/tool.sh mdbook)" build tools/docs --dest-dir "$1"
}

# The settings reference has placeholders in its text, which lychee takes for links.
check_links() {
    "$(tools/tool.sh lychee)" --offline --include-fragments --no-progress \
        --exclude '^file:///path$|/host:port$' "$@"
}

crd_page=docs/reference/crds.md
crd_reference=$(python3 tools/docs/crd_reference.py)

case ${1-} in
generate)
    echo "$crd_reference" >$crd_page
    ;;
build)
    build_site "$PWD/target/docs"
    echo "Open file://$PWD/target/docs/index.html"
    ;;
check)
    diff -u $crd_page - <<<"$crd_reference" || {
        echo "docs: $crd_page does not match crds/: run make generate" >&2
        exit 1
    }
    git ls-files '*.md' | check_links --files-from -
    site=$(mktemp -d)
    trap 'rm -rf "$site"' EXIT
    build_site "$site"
    find "$site" -name '*.html' | check_links --root-dir "$site" --files-from -
    ;;
*)
    echo "usage: tools/docs.sh generate|build|check" >&2
    exit 2
    ;;
esac
