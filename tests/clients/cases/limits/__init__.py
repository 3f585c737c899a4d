"""The rows of docs/internals/memory-accounting.md at ten times their limits, on a member with little memory; and members with small volumes."""
