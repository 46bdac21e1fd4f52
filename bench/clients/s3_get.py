"""Downloads objects through the S3 API with curl, which discards them and so uses little CPU."""

import time
from urllib.parse import quote

from harness.s3 import CREDENTIALS

from .programs import ClientError, output_of


def download(store, requests, config_path, in_flight=1):
    """Sends signed GETs over persistent connections. Returns the responses' sizes, and bytes/s.

    A request is a key and an inclusive byte range such as "0-99", or None for the whole object.
    """
    user = f"{CREDENTIALS['AWS_ACCESS_KEY_ID']}:{CREDENTIALS['AWS_SECRET_ACCESS_KEY']}"
    # curl resets these options at each `next`.
    common = (
        f'aws-sigv4 = "aws:amz:us-east-1:s3"\nuser = "{user}"\n'
        'header = "x-amz-content-sha256: UNSIGNED-PAYLOAD"\n'
        'noproxy = "*"\noutput = /dev/null\nwrite-out = "%{http_code} %{size_download}\\n"\n'
    )
    transfers = [
        f'{common}url = "{store.endpoint}/{store.bucket}/{quote(key)}"\n'
        + (f"range = {byte_range}\n" if byte_range else "")
        for key, byte_range in requests
    ]
    config_path.write_text("next\n".join(transfers))
    command = ["curl", "--disable", "--no-progress-meter", "--fail-early", "--config", config_path]
    if in_flight > 1:
        command += ["--parallel", "--parallel-immediate", "--parallel-max", in_flight]
    started = time.monotonic()
    output = output_of(command)
    elapsed_s = time.monotonic() - started
    lines = output.splitlines()
    failures = [line for line in lines if not line.startswith(("200 ", "206 "))]
    if failures or len(lines) != len(requests):
        raise ClientError(f"{len(lines)} results for {len(requests)} GETs, with {failures[:3]}")
    sizes = [int(line.split()[1]) for line in lines]
    return sizes, sum(sizes) / elapsed_s
