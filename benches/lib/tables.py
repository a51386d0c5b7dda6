"""Tables of the figures, as Markdown that also reads well in a terminal."""

from itertools import groupby


def table(head: list[str], rows: list[list[str]]) -> str:
    widths = [max(len(row[i]) for row in [head, *rows]) for i in range(len(head))]

    def line(cells):
        first, *others = zip(cells, widths)
        padded = [first[0].ljust(first[1])] + [cell.rjust(width) for cell, width in others]
        return "| " + " | ".join(padded) + " |"

    rule = "| " + " | ".join(
        "-" * width if i == 0 else "-" * (width - 1) + ":" for i, width in enumerate(widths)
    )
    return "\n".join([line(head), rule + " |", *map(line, rows)])


def number(value) -> str:
    if value is None:
        return "-"
    if isinstance(value, str):
        return value
    if value >= 100:
        return f"{value:,.0f}"
    return f"{value:.3g}"


def label(row: dict) -> str:
    return f"{row['system']}, {row['mode']}" if row["mode"] else row["system"]


def comparison(results: list[dict], more: dict) -> str:
    delayed = {label(row): row["messages_per_s"] for row in results if row["latency_ms"]}
    duplicate = {label(row): row for row in more["duplicates"]}

    def new_and_duplicate(row: dict, name: str) -> str:
        return f"{number(row.get(f'{name}_per_message'))}; {number(duplicate[label(row)].get(f'{name}_per_duplicate'))}"

    rows = [
        [
            label(row),
            number(row["messages_per_s"]),
            number(delayed[label(row)]),
            new_and_duplicate(row, "requests"),
            new_and_duplicate(row, "write_units"),
            *(number(row[name]) for name in ("cpu_us_per_message", "peak_mb", "cold_start_ms")),
        ]
        for row in results
        if not row["latency_ms"]
    ]
    head = ["", "messages/s", "with 5 ms", "requests: new; duplicate", "write units: new; duplicate"]
    head += ["CPU µs/message", "peak MB", "cold start ms"]
    notes = [
        f"Requests per duplicate ({name}): {number(row['requests_per_duplicate'])}."
        for name, row in duplicate.items()
        if name not in delayed
    ]
    return "\n\n".join([table(head, rows), "\n".join(notes), batch_sizes(more["batch_sizes"]), memory(more["memory"])])


def batch_sizes(rows: list[dict]) -> str:
    names = ("batch", "messages_per_s", "messages_per_s_with_latency", "cpu_us_per_message")
    lines = [[label(row), *(number(row[name]) for name in names)] for row in rows]
    head = ["", "batch", "messages/s", "with 5 ms", "CPU µs/message"]
    return f"Batches of other sizes:\n\n{table(head, lines)}"


def memory(rows: list[dict]) -> str:
    shapes = {row["shape"]: f"{row['messages']:,} messages" for row in rows}

    def highest(system: str, shape: str) -> str:
        of_modes = (row for row in rows if (row["system"], row["shape"]) == (system, shape))
        return number(max((row["above_idle_per_event_byte"] for row in of_modes), default=None))

    systems = dict.fromkeys(row["system"] for row in rows)
    lines = [[system, *(highest(system, shape) for shape in shapes)] for system in systems]
    return (
        f"Peak memory above idle for one event of {number(rows[-1]['event_mb'])} MB, as a multiple of its size, "
        f"in the mode that needs most:\n\n{table(['', *shapes.values()], lines)}"
    )


def overhead(figures: dict) -> str:
    def cells(row: dict, name: str) -> list[str]:
        return [number(row["library"][name]), number(row["loop"][name]), f"{row['ratio'][name]:.2f}"]

    rows = [
        [
            row["mode"],
            row["threads"],
            *cells(row, "messages_per_s"),
            f"{row['ratio_with_latency']:.2f}",
            *cells(row, "cpu_us_per_message"),
        ]
        for row in figures["rows"]
    ]
    head = ["", "threads", "messages/s", "loop", "ratio", "ratio with 5 ms", "CPU µs/message", "loop", "ratio"]
    return table(head, rows)


def worker(figures: dict) -> str:
    def timed(title: str, name: str) -> list[str]:
        return [title, number(figures["library"][name]), number(figures["loop"][name]), f"{figures['ratio'][name]:.2f}"]

    def counted(title: str, name: str) -> list[str]:
        return [title, *(f"{row[name]:g}" for row in figures["rows"]), ""]

    rows = [
        timed("messages/s", "messages_per_s"),
        timed("CPU µs/message", "cpu_us_per_message"),
        counted("SQS requests/message", "sqs_requests_per_message"),
        counted("DynamoDB requests/message", "requests_per_message"),
        *(
            [f"peak MB, {messages:,} messages", *(number(row["peak_mb"][index]) for row in figures["rows"]), ""]
            for index, messages in enumerate(figures["messages"])
        ),
    ]
    return table(["", "worker", "loop", "ratio"], rows)


def streams(figures: dict) -> str:
    rows = [
        [
            label(row),
            number(row["requests_per_new_batch"]),
            number(row["requests_per_duplicate_batch"]),
            number(row["messages_per_s"]),
            number(row["cpu_us_per_message"]),
        ]
        for row in figures["rows"]
    ]
    head = ["", "requests, all new", "requests, all duplicates", "records/s", "CPU µs/record"]
    return table(head, rows)


def contention(figures: dict) -> str:
    columns = {
        "stored": "changes stored",
        "come_back": "failed",
        "handler_runs": "handler runs",
        "requests": "requests",
        "canceled": "canceled",
        "write_units_per_message": "write units/message",
        "time_ratio": "time",
    }
    lines = []
    for title, rows in groupby(figures["rows"], lambda row: f"{row['work']}: {row['invocations']} × {row['batch']}"):
        lines.append([f"**{title}**", *[""] * len(columns)])
        lines += [[row["label"], *(number(row["median"][name]) for name in columns)] for row in rows]
    return table(["invocations × messages", *columns.values()], lines)


def origin(figures: dict) -> str:
    """Says when, where and how the figures were measured."""
    parts = [
        f"{figures['date']}, commit {figures['commit']}",
        figures.get("processor") and f"{figures['processor']}, {figures['cores']} cores",
        figures.get("threads") and f"Tokio on {figures['threads']}",
        figures.get("rounds") and f"medians of {figures['rounds']} rounds",
        figures.get("rounds_with_latency") and f"{figures['rounds_with_latency']} rounds with 5 ms",
    ]
    return "; ".join(filter(None, parts)) + "."


def about(figures: dict) -> str:
    versions = ", ".join(f"{name} {version}" for name, version in sorted(figures["versions"].items()))
    return f"{origin(figures)} {figures['system']}; {versions}."


def growth(growth_results: dict) -> str:
    parts = []
    for sweep in growth_results["sweeps"]:
        parts.append(f"{sweep['title']}:")
        rows = [
            [
                f"{point['mode']}, {point['x']:,} {sweep['unit']}",
                number(point["messages_per_s"]),
                number(point["requests_per_message"]),
                number(point["cpu_us_per_message"]),
                number(point["peak_mb"]),
                ", ".join(point["grows_faster"]) or "",
            ]
            for point in sweep["points"]
        ]
        head = ["", "messages/s", "requests/message", "CPU µs/message", "peak MB", "grows faster than its input"]
        parts.append(table(head, rows))
    return "\n\n".join(parts)


def instructions(figures: dict) -> str:
    modes = table(
        ["", "batch of 10", "an event of 6 MB"],
        [[row["label"], number(row["batch_of_10"]), number(row["event_of_6_mb"])] for row in figures["rows"]],
    )
    log = f"The templates' JSON log at `INFO` adds {number(figures['templates_log'])} to the first row."
    payloads = table(
        ["source and payload", "the library alone", "with the SDK"],
        [[row["label"], number(row["library"]), number(row["library-sdk"])] for row in figures["payloads"]],
    )
    return "\n\n".join([modes, log, payloads])
