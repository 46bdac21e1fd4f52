"""The tarballs work on a machine without the repository."""

from harness.installed import REPOSITORY, execute


def test_tarballs_work_as_the_guide_says(machine):
    machine.follow_guide("Run from the tarball")
    assert '"orders"' in machine.follow_guide("Install only millracectl")
    machine.run("millrace/bin/kafka-server-stop.sh")
    machine.wait_for("""grep '"stopped"' millrace/logs/kafkaServer.out""")


def test_packages_contain_an_sbom_and_the_licenses(artifacts):
    listings = [execute("tar", "-tf", path) for path in artifacts.glob("*.tar.gz")]
    listings += [execute("dpkg-deb", "--contents", path) for path in artifacts.glob("*.deb")]
    assert len(listings) == 3
    for listing in listings:
        assert "/sbom.cdx.json" in listing
        assert "/THIRD-PARTY-LICENSES.txt" in listing


def test_every_script_finds_its_program(machine):
    machine.run("tar -xzf millrace-*.tar.gz --strip-components=1")
    scripts = machine.run("find -L bin -name '*.sh' -type f -executable -printf '%f\n'").split()
    assert set(scripts) == {path.name for path in (REPOSITORY / "bin").glob("*.sh")}
    for program in ("millrace-gateway.sh", "connect-standalone.sh", "millrace-operator"):
        assert "Usage" in machine.run(f"bin/{program} --help")
    # The container has no network from which to install Flink.
    assert "needs a JDK" in machine.attempt("JAVA_HOME=/missing bin/millrace-sql.sh").stderr
