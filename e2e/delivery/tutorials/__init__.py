"""The Quickstart and the tutorials, typed into terminals in order, against one `make run`.

The suite needs the ports of `make run` and of Connect: 8081 to 8083, 9092 and 9644.

Each command of a `sh` block must succeed, and so must each HTTP request of curl. A command's
further lines are indented. A `sql` block goes to the SQL shell that the page has opened. The
documented output is in `# => ` comments below a command, or in a `text` block below its block.
Each of these lines must match a whole line of the output, and `...` stands for any text.

A comment such as `<!-- test: until Ctrl-C -->` on the line above a block changes how it runs:

- `skip, REASON`: the block builds, tests, or needs Docker, Kubernetes or another cluster.
- `until Ctrl-C`: its last command does not end, and is interrupted after its documented output.
- `keeps running`: its last command runs until the page ends. Later commands get a new terminal.
- `eventually`: a command is repeated until it shows its documented output.
"""
