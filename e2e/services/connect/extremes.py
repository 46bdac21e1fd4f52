"""The extreme values of each type, which the tests of the connectors and of SQL all send.

Dates and times are counts since 1970, as in Kafka Connect and Avro, because Python's own types end
with the years 1 and 9999.
"""

import math
from decimal import Decimal

BOOLEANS = [False, True]
INT8 = [-(2**7), 2**7 - 1]
INT16 = [-(2**15), 2**15 - 1]
INT32 = [-(2**31), 0, 2**31 - 1]
# A double cannot hold 2**53 + 1.
INT64 = [-(2**63), 2**53 + 1, 2**63 - 1]

# Each is the shortest text of a 32-bit float.
FLOATS = [-3.4028235e38, 1e-45, 0.1, -0.0, 16777216.0]
DOUBLES = [-1.7976931348623157e308, 5e-324, 0.1 + 0.2, -0.0, 1e23]
# JSON has no numbers for these.
NOT_FINITE = [math.nan, math.inf, -math.inf]

# These fit DECIMAL(38, 18).
DECIMAL_PRECISION, DECIMAL_SCALE = 38, 18
DECIMALS = [
    Decimal("1234.123456789012345678"),
    Decimal("-99999999999999999999.999999999999999999"),
    Decimal("99999999999999999999.999999999999999999"),
    Decimal("0.000000000000000001"),
    Decimal("0.000000000000000000"),
    Decimal("100.000000000000000000"),
]

STRINGS = ["", " a ", "null", "NULL", 'it\'s "a", b\\', "a\nb\r\n\t", "\0", "é\u2028😀", "12", "{}"]
BYTES = [b"", b"\0", b"null", bytes(range(256))]

# 0001-01-01, 1582-10-10 (which Java's old calendar skips), 1969-12-31, 1970-01-01 and 9999-12-31.
DAYS = [-719_162, -141_432, -1, 0, 2_932_896]
# 0044-03-15 BC and 10000-01-01.
DAYS_BEYOND_FOUR_DIGITS = [-735_160, 2_932_897]

DAY_MS = 86_400_000
TIMES_MS = [0, 1, DAY_MS - 1]
TIMES_US = [0, 1, DAY_MS * 1000 - 1]
# The first and the last instant of the years 1 to 9999, and the instants around 1970.
TIMESTAMPS_MS = [DAYS[0] * DAY_MS, -1, 0, 1, (DAYS[-1] + 1) * DAY_MS - 1]
TIMESTAMPS_US = [DAYS[0] * DAY_MS * 1000, -1, 0, 1, (DAYS[-1] + 1) * DAY_MS * 1000 - 1]
