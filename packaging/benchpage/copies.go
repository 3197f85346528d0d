package main

func ofCopies() []metric {
	const (
		transfer = "Transfer/files=10000 "
		memory   = "Memory/files=1000000 "
		rsync    = "`rsync -aHAXS` and `sync`"
	)
	return []metric{
		{
			name: "first copy of a volume", method: "1 GB in 10,000 files, until it is synced; both sides on one machine",
			value: transfer + "first-s", unit: "s", peer: rsync, peerValue: transfer + "rsync-first-s", ratio: atMost(1.2),
		},
		{
			name: "last sync of a move", method: "the same with 1 % changed, right after the first copy",
			value: transfer + "final-s", unit: "s", figure: atMost(1), peer: rsync, peerValue: transfer + "rsync-final-s",
		},
		{name: "last sync for a million files", method: "nothing changed", value: memory + "final-s", unit: "s"},
		{name: "memory for a million files", method: "growth of the peak, sender and receiver together", value: memory + "MiB", unit: "MiB", figure: atMost(60)},
	}
}
