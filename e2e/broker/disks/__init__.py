"""Full disks and damaged files.

The tests of full disks mount ext4 and XFS on loop devices, which needs root. The tests of damaged
files change the files of a broker in an ordinary directory.
"""
