"""What the findings of an answer of `why` say."""


def findings_text(told):
    return "\n".join(each.text for each in told.findings)
