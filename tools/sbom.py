#!/usr/bin/env python3
"""Usage: sbom.py NAME OUTPUT ROOT...

Lists the third-party software in the directories ROOT, which make up the image or package NAME.
Writes sbom.cdx.json (CycloneDX) and THIRD-PARTY-LICENSES.txt to the directory OUTPUT.

A scanner cannot do this, because the programs are stripped and the images have no package
database. The programs must be built from this checkout, and system files copied from this machine.
"""

import html
import json
import os
import platform
import re
import shutil
import subprocess
import sys
from collections import defaultdict
from dataclasses import dataclass
from pathlib import Path
from urllib.parse import quote

REPOSITORY = Path(__file__).resolve().parent.parent
LICENSE_FILE = re.compile(r"licen[sc]e|copying|notice|copyright$", re.IGNORECASE)

# The C and C++ library that a crate bundles: its name, license and license files. These crates also
# contain GPL texts, for programs that are not linked or as an alternative that we do not choose.
BUNDLED = {
    "libmimalloc-sys": ("mimalloc", "MIT", "mimalloc/LICENSE"),
    "librocksdb-sys": (
        "rocksdb",
        "Apache-2.0 AND BSD-2-Clause AND BSD-3-Clause",
        "rocksdb/LICENSE.*",
    ),
    "lz4-sys": ("lz4", "BSD-2-Clause", "liblz4/lib/LICENSE"),
    "zstd-sys": ("zstd", "BSD-3-Clause", "zstd/LICENSE"),
}

# Crates without a license file, each with another crate of its repository that has the file.
LICENSE_FILE_IN = {"alloc-stdlib": "alloc-no-stdlib"}


@dataclass
class Component:
    purl_prefix: str
    name: str
    version: str
    # An SPDX expression. Debian packages and jars state their licenses only as text.
    license: str | None
    texts: list[str]

    def cyclonedx(self):
        purl = f"pkg:{self.purl_prefix}/{quote(self.name)}@{quote(self.version)}"
        entry = {"type": "library", "name": self.name, "version": self.version, "purl": purl}
        if self.license:
            entry["licenses"] = [{"expression": self.license}]
        return entry


def run(*command):
    return subprocess.check_output(command, cwd=REPOSITORY, text=True).strip()


def read(path):
    return Path(path).read_text(encoding="utf-8", errors="replace")


def linked_crates(roots, selection):
    """Returns the names and versions of the crates that `roots` link in a build of `selection`."""
    # The graph of `cargo metadata` would include the features that only tests enable.
    options = ["--locked", "--edges=normal,no-proc-macro", "--prefix=depth"]
    tree = run("cargo", "tree", *options, *selection)
    dependencies = defaultdict(set)
    ancestors = []
    for depth, name, version in re.findall(r"^(\d+)(\S+) v(\S+)", tree, re.MULTILINE):
        del ancestors[int(depth) :]
        if ancestors:
            dependencies[ancestors[-1]].add((name, version))
        ancestors.append((name, version))

    linked = set(roots)
    while added := {dependency for key in linked for dependency in dependencies[key]} - linked:
        linked |= added
    return linked


def rust_components(file_names):
    """Yields the standard library and the crates that the programs among `file_names` link."""
    host = run("rustc", "--print=host-tuple")
    options = ["--locked", "--all-features", f"--filter-platform={host}"]
    metadata = run("cargo", "metadata", "--format-version=1", *options)
    crates = {
        (crate["name"], crate["version"]): crate for crate in json.loads(metadata)["packages"]
    }
    programs = {
        key
        for key, crate in crates.items()
        for target in crate["targets"]
        if not crate["source"] and target["kind"] == ["bin"] and target["name"] in file_names
    }

    # These are the two commands of `make build-dist`.
    connect = {key for key in programs if key[0] == "millrace-connect"}
    workspace = ["--workspace", "--features=millrace-gssapi/kerberos"]
    linked = linked_crates(programs - connect, workspace)
    linked |= linked_crates(connect, ["--package=millrace-connect", "--features=iceberg"])

    rust_docs = Path(run("rustc", "--print=sysroot"), "share/doc/rust")
    by_name = {name: crate for (name, _), crate in crates.items()}
    for key in sorted(linked):
        if crates[key]["source"]:
            licensed = by_name.get(LICENSE_FILE_IN.get(key[0]), crates[key])
            directory = Path(licensed["manifest_path"]).parent
            yield from crate_components(crates[key], directory, rust_docs / "licenses")

    notice = html.unescape(re.sub(r"<[^>]*>", "", read(rust_docs / "COPYRIGHT-library.html")))
    notice = re.sub(r"\s*\n\s*", "\n", notice)
    version = run("rustc", "--version").split()[1]
    yield Component("generic", "rust-std", version, "MIT OR Apache-2.0", [notice])


def crate_components(crate, directory, standard_texts):
    expression = re.sub(r" */ *", " OR ", crate["license"])
    bundled = BUNDLED.get(crate["name"])
    files = sorted(directory.glob("*" if bundled else "**/*"))
    texts = [read(file) for file in files if LICENSE_FILE.match(file.name) and file.is_file()]

    # Some crates are published without a license file.
    if not texts:
        choices = {"Apache-2.0", "MIT"} & set(expression.split(" OR "))
        if not choices:
            sys.exit(f"sbom: {directory} has no license file, and no standard text applies")
        authors = ", ".join(crate["authors"]) or f"the authors of {crate['name']}"
        texts = [f"Copyright {authors}", read(standard_texts / f"{min(choices)}.txt")]
    yield Component("cargo", crate["name"], crate["version"], expression, texts)

    if bundled:
        name, expression, pattern = bundled
        texts = [read(file) for file in sorted(directory.glob(pattern))]
        if not texts:
            sys.exit(f"sbom: {directory} has no {pattern}: correct BUNDLED in tools/sbom.py")
        if name == "rocksdb":
            # RocksDB's copy of xxHash has its license only in a comment.
            header = read(directory / "rocksdb/util/xxhash.h")
            texts.append(re.search(r"(?s)/\*\n \* xxHash - .*?\*/", header)[0])
        yield Component("generic", name, bundled_version(crate), expression, texts)


def bundled_version(crate):
    # The crate's version is the library's, or ends with it, as in 1.11.1+lz4-1.10.0.
    return re.search(r"\d+\.\d+\.\d+$", crate["version"])[0]


def gcc_runtime(programs):
    """Returns libgcc and libstdc++, which libs/process/build.rs links into the `programs`."""
    # A program also names the older compilers that built the startup code of libc.
    comments = run("readelf", "--string-dump=.comment", *programs)
    versions = re.findall(r"GCC: \(.*\) (\d+\.\d+\.\d+)", comments)
    version = max(versions, key=lambda version: [int(part) for part in version.split(".")])

    expression = "GPL-3.0-or-later WITH GCC-exception-3.1"
    notice = "The programs contain parts of libgcc and libstdc++, under the terms of\n"
    notice += "https://www.gnu.org/licenses/gcc-exception-3.1.html."
    return Component("generic", "gcc-runtime", version, expression, [notice])


def console_components():
    """Yields the npm packages that Vite has bundled into the console."""
    console = REPOSITORY / "services/gateway/console"
    if not (console / "dist/licenses.txt").exists():
        run("tools/console.sh", "build")

    pattern = r"(?ms)^## (\S+) - (\S+) \(([^\n]+)\)\n(.*?)(?=^## \S+ - |\Z)"
    for name, version, expression, text in re.findall(pattern, read(console / "dist/licenses.txt")):
        yield Component("npm", name, version, expression, [text])

    font = "@fontsource-variable/inter"
    version = json.loads(read(console / "package.json"))["dependencies"][font]
    yield Component("npm", font, version, "OFL-1.1", [read(console / "dist/font-license.txt")])


def java_components(runtime, file_names):
    """Yields the Java runtime, and the jars among `file_names`."""
    version = re.search(r'JAVA_VERSION="(.*)"', read(runtime / "release"))[1]
    expression = "GPL-2.0-only WITH Classpath-exception-2.0"
    yield Component("generic", "openjdk", version, expression, ["See /opt/java/legal."])

    notice = "The jars in /opt/millrace/lib are unmodified. See their META-INF and their POMs."
    for path in read(REPOSITORY / "services/.mvn/checksums/checksums.sha256").split()[1::2]:
        *group, artifact, version, file_name = path.split("/")
        if file_name in file_names:
            yield Component(f"maven/{'.'.join(group)}", artifact, version, None, [notice])


def system_components(paths):
    """Yields the Debian packages that own any of the absolute `paths` on this machine."""
    if not shutil.which("dpkg-query"):
        print("sbom: this machine has no dpkg, so system files are not listed", file=sys.stderr)
        return

    # The CA bundle and the Java runtime are generated, so no package owns their paths.
    if "/etc/ssl/certs/ca-certificates.crt" in paths:
        paths = paths | {"/usr/sbin/update-ca-certificates"}
    if "/opt/java/release" in paths:
        java = shutil.which(os.path.expandvars("$JAVA_HOME/bin/java")) or shutil.which("java")
        paths = paths | {os.path.realpath(java)}

    # /bin and /lib are links into /usr, and a package may list either path.
    paths = paths | {f"/usr{path}" for path in paths}
    distribution = platform.freedesktop_os_release()["ID"]
    for listing in sorted(Path("/var/lib/dpkg/info").glob("*.list")):
        if paths.isdisjoint(read(listing).splitlines()):
            continue
        fields = "--showformat=${Package} ${Version} ${source:Package}=${source:Version}"
        name, version, source = run("dpkg-query", "--show", fields, listing.stem).split()
        notice = read(f"/usr/share/doc/{name}/copyright")
        texts = [f"Source code: run `apt-get source {source}` on {distribution}.", notice]

        # A copyright file only refers to common licenses, such as the GPL.
        common = sorted(Path("/usr/share/common-licenses").iterdir())
        texts += [read(file) for file in common if str(file) in notice]
        yield Component(f"deb/{distribution}", name, version, None, texts)


def is_program(path):
    """Returns whether a path is a compiled program, as opposed to a script or a directory."""
    if not path.is_file():
        return False
    with path.open("rb") as file:
        return file.read(4) == b"\x7fELF"


def find_components(roots):
    paths = {
        f"/{file.relative_to(root)}"
        for root in roots
        for file in root.rglob("*")
        if file.is_file() and not file.is_symlink()
    }
    file_names = {Path(path).name for path in paths}

    if "/opt/java/release" in paths:
        yield from java_components(roots[0] / "opt/java", file_names)
    else:
        yield from rust_components(file_names)
        programs = [file for root in roots for file in root.rglob("millrace*") if is_program(file)]
        yield gcc_runtime([program.absolute() for program in programs])
    if "millrace-gateway" in file_names:
        yield from console_components()

    # Only images contain system files.
    if "/etc/passwd" in paths:
        yield from system_components(paths)


def license_report(components):
    """Returns each distinct text once, below the components to which it applies."""
    sections = {}
    for component in components:
        for text in component.texts:
            _, titles = sections.setdefault(" ".join(text.split()), (text, set()))
            titles.add(f"{component.name} {component.version}")

    lines = []
    for text, titles in sections.values():
        lines += ["=" * 80, *sorted(titles), "-" * 80, text.strip("\n"), ""]
    return "\n".join(lines)


def main(name, output, *roots):
    components = list(find_components([Path(root) for root in roots]))
    subject = {"type": "application", "name": name, "version": run("tools/version.sh")}
    # Jars that differ only in their classifier are one component.
    entries = {entry["purl"]: entry for entry in map(Component.cyclonedx, components)}
    sbom = {
        "bomFormat": "CycloneDX",
        "specVersion": "1.5",
        "version": 1,
        "metadata": {"component": subject},
        "components": list(entries.values()),
    }

    Path(output).mkdir(parents=True, exist_ok=True)
    Path(output, "sbom.cdx.json").write_text(json.dumps(sbom, indent=1) + "\n")
    Path(output, "THIRD-PARTY-LICENSES.txt").write_text(license_report(components), "utf-8")


if __name__ == "__main__":
    if len(sys.argv) < 4:
        sys.exit(__doc__)
    os.environ.setdefault("RUSTUP_TOOLCHAIN", run("tools/toolchain.sh"))
    main(*sys.argv[1:])
