"""The tables of guards and of survival: the same promises in every protocol."""
