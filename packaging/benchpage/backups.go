package main

func ofBackups() []metric {
	return []metric{
		{
			name: "first backup", method: "1 GB in 10,000 files, to a folder; with opening the repository",
			value: "Backup first-s", unit: "s", peer: "restic", peerValue: "Backup restic-first-s", ratio: atMost(1),
		},
		{
			name: "backup with nothing changed", method: "the same; restic has its cache",
			value: "Backup unchanged-s", unit: "s", peer: "restic", peerValue: "Backup restic-unchanged-s", ratio: atMost(0.5),
		},
		{
			name: "memory of a backup, 10 GB", method: "growth of the peak resident size, for a dump",
			value: "Memory/stream MiB", unit: "MiB", figure: atMost(150),
		},
		{
			name: "memory of a backup, a million files", method: "the same, for a first and a second backup",
			value: "Memory/files MiB", unit: "MiB", figure: atMost(150),
		},
	}
}
