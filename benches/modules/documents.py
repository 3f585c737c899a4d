"""JSON documents like the orders of a shop. Keys repeat; identifiers, numbers and texts vary."""

import itertools
import json
import random
import uuid
from collections.abc import Iterator

WORDS = 2000


def documents(size: int) -> Iterator[bytes]:
    """Each has exactly this size, and every run gets the same ones."""
    chance = random.Random(size)
    vocabulary = ["".join(chance.choices("eeettaaooiinnsshrdlcumwfgypbvk", k=chance.randint(3, 10))) for _ in range(WORDS)]
    # As in natural language, by Zipf's law.
    weights = list(itertools.accumulate(1 / rank for rank in range(1, WORDS + 1)))

    def text(words: int) -> str:
        return " ".join(chance.choices(vocabulary, cum_weights=weights, k=words))

    def item() -> str:
        fields = {
            "id": str(uuid.UUID(int=chance.getrandbits(128), version=4)),
            "sku": f"SKU-{chance.randrange(10**6):06}",
            "name": text(3),
            "quantity": chance.randint(1, 20),
            "price": {"amount": chance.randrange(100_000) / 100, "currency": chance.choice(["EUR", "USD", "GBP"])},
            "status": chance.choice(["reserved", "picked", "shipped", "returned"]),
            "updatedAt": f"2026-03-{chance.randint(1, 28):02}T{chance.randrange(24):02}:{chance.randrange(60):02}:{chance.randrange(60):02}Z",
            "description": text(chance.randint(2, 10)),
        }
        return json.dumps(fields, separators=(",", ":"))

    while True:
        document = f'{{"order":{chance.getrandbits(40)},"items":[{item()}'
        while len(longer := f"{document},{item()}") < size - 20:
            document = longer
        yield (f'{document}],"note":"{text(100)}'[: size - 2] + '"}').encode()
