"""Tables as tests. A column is a test class, with one test for each row. A row skips a cell only by saying why it cannot exist."""

import unittest
from collections.abc import Callable, Iterator, Sequence
from pathlib import Path
from typing import Any, TypeVar

Column = TypeVar("Column", bound=type[unittest.TestCase])
# Begins the reason of such a skip.
INAPPLICABLE = "inapplicable"


def column(rows: Sequence[Any]) -> Callable[[Column], Column]:
    """Gives a class a test for each row, which calls its method `cell`. A row's `lacks` maps names of columns to reasons."""

    def test_of(row: Any) -> Callable[[Any], None]:
        def test(case: Any) -> None:
            if why := row.lacks.get(type(case).__name__):
                case.skipTest(f"{INAPPLICABLE}: {why}")
            case.row = row
            case.cell(row)

        test.__dict__["table_cell"] = True  # A keyword in the reports of pytest.
        return test

    def with_tests(case: Column) -> Column:
        for row in rows:
            setattr(case, f"test_{row.__name__}", test_of(row))
        return case

    return with_tests


def lines(marks: dict[str, str]) -> Iterator[str]:
    """Lays out the marks of cells, whose keys are test_TABLE.py::COLUMN::test_ROW."""
    tables: dict[str, dict[str, dict[str, str]]] = {}
    for cell, mark in marks.items():
        file, heading, test = cell.split("::")
        tables.setdefault(Path(file).stem.removeprefix("test_"), {}).setdefault(test.removeprefix("test_"), {})[heading] = mark
    for table, rows in tables.items():
        headings = {heading: heading for cells in rows.values() for heading in cells}
        yield ""
        for name, cells in [(table, headings), *rows.items()]:
            yield " ".join([name.ljust(20), *(cells.get(it, "").ljust(max(7, len(it))) for it in headings)])
