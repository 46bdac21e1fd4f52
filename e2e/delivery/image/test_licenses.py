"""The dev image, which includes the broker and gateway images, lists its third-party software."""

import json

from harness.tools import run


def document(image, name):
    return run(["docker", "run", "--rm", image, "cat", f"/usr/share/doc/millrace/{name}"]).stdout


def test_every_kind_of_component_is_listed_with_its_license(dev_image):
    components = json.loads(document(dev_image, "sbom.cdx.json"))["components"]
    names = {component["name"] for component in components}
    assert {"tokio", "rust-std", "gcc-runtime", "rocksdb", "mimalloc", "react"} <= names
    assert {"libc6", "bash", "coreutils"} <= names
    # Only the tests, the build and the operator use these.
    assert not {"proptest", "bindgen", "vite", "kube"} & names

    licenses = document(dev_image, "THIRD-PARTY-LICENSES.txt")
    assert "GNU GENERAL PUBLIC LICENSE" in licenses
    assert "xxHash" in licenses
    for component in components:
        assert f"\n{component['name']} {component['version']}\n" in licenses
