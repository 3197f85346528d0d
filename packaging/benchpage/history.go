package main

func ofHistory() []metric {
	const onNode, madeUp = "100 services on a real node, less a node with `history: false` beside it", "made-up containers, without reading the kernel's counters"
	const hundred, thousand = "HistorySeries/series=100 ", "HistorySeries/series=1000 "
	return []metric{
		{name: "recording, CPU", method: onNode, value: "HistoryRecording %core", unit: "% of a core", figure: atMost(0.5)},
		{name: "recording, memory", method: "the same; anonymous memory", value: "HistoryRecording MiB", unit: "MiB", figure: atMost(8)},
		{name: "recording, disk writes", method: "the same; at the device, with ext4", value: "HistoryRecording MB/day", unit: "MB a day", figure: atMost(100)},
		{name: "1,000 series, CPU", method: madeUp, value: thousand + "%core", unit: "% of a core", peer: "100", peerValue: hundred + "%core"},
		{name: "1,000 series, memory", method: "the same; live heap", value: thousand + "MiB", unit: "MiB", peer: "100", peerValue: hundred + "MiB"},
		{name: "1,000 series, disk writes", method: "the same; without the journal", value: thousand + "MB/day", unit: "MB a day", peer: "100", peerValue: hundred + "MB/day"},
	}
}
