package main

func ofVolumes() []metric {
	const local = "a local volume"
	return []metric{
		{
			name: "writes of a task", method: "256 MiB and `fsync`",
			value: "VolumeIO swarm-write-MiB/s", unit: "MiB/s", peer: local, peerValue: "VolumeIO local-write-MiB/s", ratio: atLeast(1), why: whyVolumeIO,
		},
		{
			name: "reads of a task", method: "the same, past the page cache",
			value: "VolumeIO swarm-read-MiB/s", unit: "MiB/s", peer: local, peerValue: "VolumeIO local-read-MiB/s", ratio: atLeast(1), why: whyVolumeIO,
		},
		{
			name: "first copy to another node", method: "`skep volume move` of 1 GB in 10,000 files between workers, over TLS through the leader",
			value: "VolumeCopy skep-s", unit: "s", peer: "`rsync -aHAXS` over ssh, and `sync`", peerValue: "VolumeCopy rsync-s", ratio: atMost(1.2), why: whyVolumeCopy,
		},
		{
			name: "the same with small files", method: "20,000 files of 1 kB",
			value: "VolumeSmallFiles skep-s", unit: "s", peer: "rsync", peerValue: "VolumeSmallFiles rsync-s", ratio: atMost(2),
		},
		{
			name: "`skep volume cp` into a volume", method: "those files, and `sync`",
			value: "VolumeSmallFiles in-s", unit: "s", peer: "`tar -c` piped to `tar -x`", peerValue: "VolumeSmallFiles tar-s", ratio: atMost(2), why: whyVolumeCp,
		},
		{
			name: "`skep volume cp` out of a volume", method: "the same",
			value: "VolumeSmallFiles out-s", unit: "s", peer: "`tar -c` piped to `tar -x`", peerValue: "VolumeSmallFiles tar-s", ratio: atMost(2), why: whyVolumeCp,
		},
		{
			name: "pause of a move", method: "that volume to its standby, with 1 % changed; last answer to first, through the routing mesh",
			value: "VolumePause/1GB pause-s", unit: "s", figure: atMost(2),
		},
		{
			name: "pause of a move, 10 GB", method: "the same with 100,000 files, for a single move",
			value: "VolumePause/10GB pause-s", unit: "s", peer: "the pause with 1 GB", peerValue: "VolumePause/1GB pause-s", ratio: atMost(3), why: whyLongPause,
		},
		{
			name: "of this, the task's own stop", method: "it rewrites 1,000 files while it gets no new connections",
			value: "VolumePause/10GB rewrite-s", unit: "s", peer: "the pause with 1 GB", peerValue: "VolumePause/1GB pause-s",
		},
		{
			name: "disk space with backups", method: "1 GB in 10,000 unchanging files of a running service, after a backup; all that its node's volumes take",
			value: "VolumeBackupSpace GB", unit: "GB", figure: atMost(1.1),
		},
		{
			name: "failover", method: "from the power cut of PostgreSQL's home, under pgbench, to its next commit; three managers",
			value: "VolumeFailover follower-s", unit: "s", figure: atMost(60),
		},
		{
			name: "failover from the leader", method: "the same, if the home was the leader",
			value: "VolumeFailover leader-s", unit: "s", figure: atMost(60),
		},
		{
			name: "failover with Patroni", method: "the longest time without a commit in 20 power cuts of the primary, the synchronous standby and the swarm's leader; a lost commit fails the run",
			value: "Patroni power-cut-s", unit: "s", figure: atMost(30),
		},
		{
			name: "the same in partitions", method: "20 of them, with a second client on the isolated side",
			value: "Patroni partition-s", unit: "s", figure: atMost(30),
		},
		{
			name: "pause of a reboot", method: "the longest time without a commit when that PostgreSQL's home reboots, with `failover: auto`",
			value: "VolumeReboot follower-s", unit: "s", figure: atMost(5),
		},
		{
			name: "pause of the leader's reboot", method: "the same, if the home was the leader",
			value: "VolumeReboot leader-s", unit: "s", figure: atMost(5),
		},
	}
}

func ofVolumeCosts() []metric {
	return []metric{
		{
			name: "disk for two copies", method: "1 GB in 10,000 unchanging files of a running service, on ext4, after three syncs; all that the volumes of both nodes take",
			value: "VolumeIdleSpace x", unit: "times their size", figure: atMost(2.2),
		},
		{
			name: "disk at rest", method: "all that a PostgreSQL with `copies: 2` takes on three nodes with ext4",
			value: "VolumeSpace rest-x", unit: "times its size",
		},
		{
			name: "disk after three changes of the home", method: "the same after a drain, a shutdown and a failover, without data that is set aside",
			value: "VolumeSpace failover-x", unit: "times its size", figure: atMost(5), why: whySpace,
		},
		{
			name: "commits with `every: 10s`", method: "pgbench at scale 10 with four clients, twice 30 s; all three nodes share the processors and the disk",
			value: "VolumeCommits copied-tps", unit: "/s", peer: "the same without copies", peerValue: "VolumeCommits alone-tps", ratio: atLeast(0.9),
		},
		{
			name: "commits with the default copy", method: "pgbench at scale 10 with four clients; twelve pairs of 4 s in alternating order, between two syncs, so this is the cost of tracing writes",
			value: "VolumeDefaultCopy copied-tps", unit: "/s", peer: "the same without a copy", peerValue: "VolumeDefaultCopy alone-tps", ratio: atLeast(0.97),
		},
		{name: "of those pairs, the lowest ratio", method: "the same", value: "VolumeDefaultCopy lowest-x", unit: "times"},
		{name: "of those pairs, the highest ratio", method: "the same", value: "VolumeDefaultCopy highest-x", unit: "times"},
		{
			name: "longest freeze for the default copy", method: "ten syncs of that database under pgbench",
			value: "VolumeDefaultCopy freeze-s", unit: "s", figure: atMost(0.5),
		},
		{
			name: "pause of a move from Docker Swarm", method: "`skep migrate move` of a stack with such a volume; last answer to first, at a port in host mode",
			value: "MigratePause pause-s", unit: "s", figure: atMost(15),
		},
		{
			name: "memory of a node, a million files", method: "most anonymous memory above idle, in a move and a sync for a standby copy",
			value: "VolumeMemory above-idle-MiB", unit: "MiB", figure: atMost(150),
		},
	}
}
