"""Ordinary Lambda handlers, which know nothing about cmq. They behave like those in ../lambda-go."""

import os
from typing import Any


def work(text: str) -> bool:
    if text.startswith("poison"):
        raise ValueError("cannot digest poison")
    if text.startswith("flaky") and not os.path.exists(text):
        os.mkdir(text)
        return False
    with open("handled", "a", encoding="utf-8") as handled:
        handled.write(text + "\n")
    return True


def handler(event: dict[str, Any], context: object) -> dict[str, Any]:
    failures: list[dict[str, str]] = []
    failed_groups: set[str] = set()
    for record in event["Records"]:
        group = record["attributes"].get("MessageGroupId", record["messageId"])
        note = record["messageAttributes"].get("note")
        text = record["body"] + ("+" + note["stringValue"] if note else "")
        if group in failed_groups or not work(text):
            failed_groups.add(group)
            failures.append({"itemIdentifier": record["messageId"]})
    return {"batchItemFailures": failures}


def sns(event: dict[str, Any], context: object) -> None:
    notification = event["Records"][0]["Sns"]
    if not work(notification["Message"] + "+" + notification["Subject"]):
        raise OSError("not this time")
