"""The warnings that each class of faults can cause in a cluster under load."""

from harness.faults import BROKER_DOWN, DISK_REPLACED, MOVE_INTERRUPTED

# A transfer to a new replica is interrupted if its leader or its assignment changes.
REPLICAS_MOVED = (
    "snapshot transfer to a follower failed",
    r"cannot campaign at term \d+ since there are still \d+ pending configuration changes",
    # A replica moves back to a broker that has not yet deleted the copy that moved away.
    "deleted the data of a replica that was replaced",
)

# Work that needs the failed node, as a replica or as the active controller, is delayed.
NODE_FAILED = (
    *BROKER_DOWN,
    *MOVE_INTERRUPTED,
    "closing inter-broker connection after a failed handshake",
    "failed to load a coordinator: the high watermark did not reach the log end",
    "cannot change the metadata quorum's voters",
    "follower is not catching up",
)

DISK_WIPED = (*NODE_FAILED, *DISK_REPLACED, "join request rejected; retrying")

DISK_STALLED = (
    *NODE_FAILED,
    "log directory stalled or full",
    "log directory is not responding",
)

DISK_FULL = (
    *DISK_STALLED,
    "disk is nearly full",
    "disk is full, using reserved space",
    "No space left on device",
    "cannot preallocate the next log segment.*the disk is full",
    # Sealing and compaction stop before they take the space that a deletion needs.
    "cannot (seal records|compact).*need more disk space",
)
