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
			name: "restore", method: "the first backup, from a folder, until the files are on the disk",
			value: "Restore restore-s", unit: "s", peer: "restic", peerValue: "Restore restic-restore-s", ratio: atMost(0.7), why: whyRestore,
		},
		{
			name: "restore, beside its limit", method: "the same; the disk gets as many bytes in one file",
			value: "Restore restore-s", unit: "s", peer: "the disk", peerValue: "Restore disk-s", why: whyRestore,
		},
		{
			name: "verify without a command", method: "the same backup is read back, as each week, without a rate; restic runs `check --read-data`",
			value: "Restore read-s", unit: "s", peer: "restic", peerValue: "Restore restic-check-s", ratio: atMost(1),
		},
		{
			name: "verify in scratch space", method: "the same backup is restored and compared, as by `skep volume verify`; restic runs `restore --verify`",
			value: "Restore scratch-s", unit: "s", peer: "restic", peerValue: "Restore restic-scratch-s", ratio: atMost(1), why: whyScratch,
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
