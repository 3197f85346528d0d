package main

func ofDatabase() []metric {
	const (
		large = "VolumeDatabase/5GB "
		small = "VolumeDatabase/0.5GB "
		quick = "VolumeLoss "
		sent  = "what the home sends"
		alone = "ext4 without copies"
	)
	return []metric{
		{
			name:   "longest freeze of a database",
			method: "PostgreSQL with 5 GB on ext4, 50 random updates a second, 1 GiB of memory, a disk of 125 MiB/s; the freezer's state in 30 syncs with `every: 10s`",
			value:  large + "freeze-s", unit: "s", figure: atMost(0.3), peer: "that with 0.5 GB", peerValue: small + "freeze-s", ratio: atMost(2),
		},
		{name: "longest freeze for its first copy", method: "the two syncs before those", value: large + "first-freeze-s", unit: "s"},
		{name: "syncs without a copy", method: "of the 30", value: large + "failed-rounds", unit: "syncs", figure: atMost(0)},
		{name: "sent in a sync", method: "all that leaves the home's network card", value: large + "home-sent-MB", unit: "MB"},
		{
			name: "read from the home's disk", method: "in a sync, with PostgreSQL's own reads",
			value: large + "home-disk-read-MB", unit: "MB", peer: sent, peerValue: large + "home-sent-MB", ratio: atMost(5),
		},
		{
			name: "read by the home's node", method: "in a sync, by all its read calls",
			value: large + "home-read-calls-MB", unit: "MB", peer: sent, peerValue: large + "home-sent-MB", ratio: atMost(5),
		},
		{
			name: "read from the standby's disk", method: "in a sync",
			value: large + "standby-disk-read-MB", unit: "MB", peer: sent, peerValue: large + "home-sent-MB", ratio: atMost(5),
		},
		{
			name: "read by the standby's node", method: "in a sync, by all its read calls, also from the network",
			value: large + "standby-read-calls-MB", unit: "MB", peer: sent, peerValue: large + "home-sent-MB", ratio: atMost(5),
		},
		{name: "written to the home's disk", method: "in a sync, with PostgreSQL's own writes", value: large + "home-disk-written-MB", unit: "MB"},
		{name: "written to the standby's disk", method: "in a sync", value: large + "standby-disk-written-MB", unit: "MB"},
		{
			name: "commits during the syncs", method: "the client does not make up for the updates that it misses",
			value: large + "copied-tps", unit: "/s", peer: alone, peerValue: large + "alone-tps", ratio: atLeast(0.9),
		},
		{
			name: "commits at full speed", method: "four clients for a minute; all three nodes share the processors",
			value: large + "copied-full-tps", unit: "/s", peer: alone, peerValue: large + "alone-full-tps",
		},
		{
			name: "longest freeze with idle files", method: "a second volume on that home, with 200,000 idle files and one that grows; ten syncs",
			value: large + "idle-freeze-s", unit: "s", figure: atMost(0.3),
		},
		{
			name: "failover from a dead disk", method: "from the failure of the home's file system to that database's next commit",
			value: large + "dead-disk-s", unit: "s", figure: atMost(60),
		},
		{
			name: "writes lost with `failover: auto`", method: "that database without `every`; the most in three power cuts that drop unsynced writes, by a client that records its commits",
			value: quick + "lost-s", unit: "s", figure: atMost(2),
		},
		{
			name: "oldest copy with `failover: auto`", method: "what a power cut at the worst moment of a minute would have lost",
			value: quick + "oldest-s", unit: "s", figure: atMost(2),
		},
		{
			name: "commits with `failover: auto`", method: "in that minute; the client does not make up for the updates that it misses",
			value: quick + "quick-tps", unit: "/s", peer: alone, peerValue: quick + "alone-tps", ratio: atLeast(0.95),
		},
		{name: "sent for each commit", method: "all that leaves the home's network card in that minute", value: quick + "quick-home-sent-kB", unit: "kB"},
		{
			name: "written to the home's disk for each commit", method: "with PostgreSQL's own writes",
			value: quick + "quick-home-disk-written-kB", unit: "kB", peer: alone, peerValue: quick + "alone-home-disk-written-kB",
		},
		{name: "written to the standby's disk for each commit", method: "with its earlier states", value: quick + "quick-standby-disk-written-kB", unit: "kB"},
	}
}
