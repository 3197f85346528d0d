package problems

// volumeGroups is the part of the table of problem kinds ([Kinds]) for volumes and backups. Each row is a
// [Definition]. Sentence is the message of "skep status": {} stands for the subject's name, and the check that finds
// the problem supplies the values of the % verbs to [New]. Meaning and the titles go into the manual.
//
// A swarm volume has its data on one node, its home, and may have standby copies on others. A promotion makes
// a copy the volume's data. Data that was replaced is "set aside": the node keeps it as a local volume. A target is
// the storage to which backups are written.
var volumeGroups = []group{
	{title: "Local volumes and bind mounts", kinds: []Definition{
		{
			Kind: TaskStays, Severity: Warning, Subject: OfService,
			Sentence: "service {} still runs on %s, which %s, because %s cannot move with it",
			Meaning:  "A task stays on the node that has its local volume or directory. If you switch that node off, the service waits for it.",
		},
		{
			Kind: DataAway, Severity: Warning, Subject: OfService,
			Sentence: "service {} waits for %s, which is down, and has its %s",
			Meaning:  "The node with a task's local volume or directory is down, and the task does not start elsewhere without it.",
		},
		{
			Kind: VolumeLeftBehind, Severity: Warning, Subject: OfService,
			Sentence: "service {}: volume %s was left behind on %s; %s now runs on %s with another volume of that name",
			Meaning:  "A replica has moved to another node, and the data of its local volume has stayed on the old node.",
		},
		{
			Kind: DirectoryLeftBehind, Severity: Warning, Subject: OfService,
			Sentence: "service {}: directory %s was left behind on %s; %s now runs on %s with another directory of that path",
			Meaning:  "A task has moved to another node, and the directory of its writable bind mount has stayed on the old node.",
		},
		{
			Kind: DataSplit, Severity: Warning, Subject: OfVolume,
			Sentence: "%s {} is shared by services on different nodes, but each node has its own separate copy: %s",
			Meaning:  "Services that share a local volume or a directory run on different nodes, so they do not see the same files. For a directory, the subject's name is its path.",
		},
		{
			Kind: VolumeMissing, Severity: Warning, Subject: OfVolume,
			Sentence: "volume {} of service %s was not restored with the swarm: on %s, its task starts with an empty one",
			Meaning:  "The swarm was restored on a machine that does not have one of its local volumes.",
		},
		{
			Kind: HomesFilling, Severity: Warning, Subject: OfNode,
			Sentence: "node {} has %d labels, and at %d Skep can no longer record in them which volumes of removed services are on that node",
			Meaning:  "A node has the local volumes of too many [removed services](local-volumes.md#after-you-remove-a-service).",
		},
		{
			Kind: StrayFiles, Severity: Warning, Subject: OfFile,
			Sentence: "{} contains files that are not part of any volume, so no container sees them",
			Meaning:  "The node's volumes directory contains files that no container sees.",
		},
	}},
	{title: "Swarm volumes", kinds: []Definition{
		{
			Kind: VolumeNotRemoved, Severity: Warning, Subject: OfVolume,
			Sentence: "volume {} is not removed yet",
			Meaning:  "The data of a removed volume is not deleted yet.",
		},
		{
			Kind: VolumeRival, Severity: Critical, Subject: OfVolume,
			Sentence: "volume {} has conflicting data on two nodes, %s and %s",
			Meaning:  "Two nodes each have their own data for the volume. You must choose one.",
		},
		{
			Kind: VolumeHomeLost, Severity: Critical, Subject: OfVolume,
			Sentence: "volume {} has lost its home node: the node with its data was removed from the swarm",
			Meaning:  "The volume's home node was removed from the swarm.",
		},
		{
			Kind: VolumeHomeDown, Severity: Critical, Subject: OfVolume,
			Sentence: "volume {} is on %s, which is down",
			Meaning:  "The volume's home node is down. See [Keep a database safe](database.md).",
		},
		{
			Kind: VolumeUnusable, Severity: Critical, Subject: OfVolume,
			Sentence: "volume {} cannot be used on %s: %s",
			Meaning:  "The volume's home node (the node that stores it) cannot provide its data.",
		},
		{
			Kind: VolumeBehind, Severity: Critical, Subject: OfVolume,
			Sentence: "the data of volume {} on %s is out of date: %s",
			Meaning:  "Another node or a backup has newer data than the volume's home node.",
		},
		{
			Kind: VolumeEmptied, Severity: Critical, Subject: OfVolume,
			Sentence: "volume {} has lost its files: %s",
			Meaning:  "The volume is empty on its home node, but a copy still has its files.",
		},
		{
			Kind: VolumeHasEarlier, Severity: Critical, Subject: OfVolume,
			Sentence: "volume {} is on hold so that it does not start empty: %s",
			Meaning:  "A new volume is on hold, because a node has data from an older volume with the same name.",
		},
		{
			Kind: VolumeBesideEarlier, Severity: Critical, Subject: OfVolume,
			Sentence: "volume {} has started empty, but a node has since connected that has data from an older volume with the same name",
			Meaning:  "Data from an older volume with the same name was found after the volume started empty.",
		},
		{
			Kind: VolumeShrinks, Severity: Critical, Subject: OfVolume,
			Sentence: "volume {} has lost most of its files %s, and %s still has them",
			Meaning:  "The volume has [become empty](swarm-volumes.md#if-a-volume-becomes-empty), and a node still has its files.",
		},
		{
			Kind: VolumeTwoWriters, Severity: Warning, Subject: OfVolume,
			Sentence: "volume {} is now on %s, but its former task may still run on %s, which is not connected",
			Meaning:  "The volume was promoted on another node, but its former home node is not connected and may still be running the task.",
		},
		{
			Kind: VolumeNotRestored, Severity: Critical, Subject: OfVolume,
			Sentence: "volume {} was not restored: %s",
			Meaning:  "The restore of a new volume has failed.",
		},
		{
			Kind: VolumeBlocksDrain, Severity: Warning, Subject: OfVolume,
			Sentence: "volume {} cannot be moved off the drained node %s: %s",
			Meaning:  "The volume cannot be moved off a drained node.",
		},
		{
			Kind: VolumeMoveFailed, Severity: Warning, Subject: OfVolume,
			Sentence: "the last move or restore of volume {} failed: %s",
			Meaning:  "The last attempt to move or restore the volume has failed.",
		},
		{
			Kind: VolumeLacksCopies, Severity: Warning, Subject: OfVolume,
			Sentence: "volume {} has %d of %d standby copies up to date",
			Meaning:  "The volume's standby copies on other nodes are missing or out of date.",
		},
		{
			Kind: VolumeUnprotected, Severity: Warning, Subject: OfVolume,
			Sentence: "volume {} has neither a recent copy nor a backup, so its data is lost if the disk of %s fails",
			Meaning:  "For ten minutes, the volume's data has been [on one disk only](swarm-volumes.md#data-without-a-second-place).",
		},
		{
			Kind: LocalDataUnprotected, Severity: Warning, Subject: OfService,
			Sentence: "service {} writes to %s, which Skep neither copies nor backs up, so that data is lost if the disk of %s fails",
			Meaning:  "A bind mount, or a local volume that cannot be adopted, is [on one disk only](swarm-volumes.md#data-without-a-second-place). This is always a note.",
		},
		{
			Kind: VolumeFreezesLong, Severity: Warning, Subject: OfVolume,
			Sentence: "copies and backups of volume {} freeze its tasks for a long time, and will fail if a freeze reaches %s: %s",
			Meaning:  "The volume's tasks are [frozen](backups.md#freeze-or-dump) while it is copied or backed up. The last two freezes each took over a third of the time that `max_pause` allows.",
		},
		{
			Kind: VolumeWriteMissed, Severity: Warning, Subject: OfVolume,
			Sentence: "volume {} has changes that the kernel did not report, so its recent backups and earlier states may be damaged",
			Meaning:  "The volume's mirror (the local copy from which backups are made) has missed a change to the volume, so recent backups may be damaged. Later copies and backups are correct. The problem clears with that node's next backup of the volume, or after a week.",
		},
		{
			Kind: VolumeCannotFailOver, Severity: Warning, Subject: OfVolume,
			Sentence: "volume {} cannot fail over: %s",
			Meaning:  "For five minutes, the volume [has been unable to fail over](failover.md#when-it-does-not-fail-over). If its task also mounts a volume with `copies: 1`, that is reported at once.",
		},
		{
			Kind: VolumeFailedOver, Severity: Warning, Subject: OfVolume,
			Sentence: "volume {} has failed over from %s, and is missing the data written between %s and %s",
			Meaning:  "The volume has failed over in the last 24 hours, and is missing some writes.",
		},
		{
			Kind: VolumeSetAside, Severity: Warning, Subject: OfVolume,
			Sentence: "volume {} was set aside (kept as a local volume): it may contain data that is missing from volume %s",
			Meaning:  "A node keeps other data of a swarm volume as a local volume. It may contain writes that are missing from the swarm volume.",
		},
		{
			Kind: VolumeReplaced, Severity: Info, Subject: OfVolume,
			Sentence: "volume {} was set aside (kept as a local volume): it contains the data that volume %s had before a restore or promotion",
			Meaning:  "A restore or promotion has replaced the volume's data, and a node keeps the previous data as a local volume.",
		},
	}},
	{title: "Backups of volumes", kinds: []Definition{
		{
			Kind: BackupTargetMissing, Severity: Warning, Subject: OfVolume,
			Sentence: "volume {} is not backed up: the secret %s, which defines its backup target, is missing",
			Meaning:  "The secret that defines the volume's backup target is missing.",
		},
		{
			Kind: BackupNeedsSpace, Severity: Warning, Subject: OfVolume,
			Sentence: "volume {} is getting too large for the local mirror (a second copy of its files) that its backups need: use the option 'dump', or free disk space",
			Meaning:  "A backup needs a local copy of the volume's frequently changing files. They [do not fit on the disk a second time](backups.md#disk-space-on-the-node), or will not once they have grown by a tenth.",
		},
		{
			Kind: BackupOnSameDisk, Severity: Warning, Subject: OfVolume,
			Sentence: "volume {} and its backups are on the same disk of %s: the directory of the backup target %s may be a share that is not mounted",
			Meaning:  "The volume has no copy, and its last backup went to a directory on the volume's own file system, so both would be lost together.",
		},
		{
			Kind: BackupFailed, Severity: Warning, Subject: OfVolume,
			Sentence: "the backup of volume {} failed: %s",
			Meaning:  "The last backup of the volume has failed.",
		},
		{
			Kind: BackupOverdue, Severity: Warning, Subject: OfVolume,
			Sentence: "the backup of volume {} is overdue by %s",
			Meaning:  "A backup of the volume is overdue.",
		},
		{
			Kind: BackupEmpty, Severity: Warning, Subject: OfVolume,
			Sentence: "the last backup of volume {} is empty",
			Meaning:  "The volume's last backup is an empty dump, or is empty although an earlier one was not.",
		},
		{
			Kind: BackupShrunk, Severity: Warning, Subject: OfVolume,
			Sentence: "the last backup of volume {} is much smaller than an earlier one: it has %s in %d files",
			Meaning:  "The volume's last backup is [much smaller than an earlier one](backups.md#a-backup-that-shrinks).",
		},
		{
			Kind: BackupLacksData, Severity: Warning, Subject: OfVolume,
			Sentence: "the last backup of volume {} may be missing the service's data: %s",
			Meaning:  "The volume's last backup [is probably missing the service's data](backups.md#a-backup-without-the-data).",
		},
		{
			Kind: BackupDamaged, Severity: Warning, Subject: OfVolume,
			Sentence: "backups of volume {} cannot be restored: %s",
			Meaning:  "The volume's backup repository is [damaged](backups.md#a-damaged-repository). Either no intact backup has been made since, or the repair has failed.",
		},
		{
			Kind: BackupsGone, Severity: Warning, Subject: OfVolume,
			Sentence: "earlier backups of volume {} are gone: its backup target %s no longer has backup %.8s, which was the newest",
			Meaning:  "The backup target [has lost backups](backups.md#backups-that-are-gone), and nobody has confirmed the loss with `--accept-loss`.",
		},
		{
			Kind: BackupUnproved, Severity: Warning, Subject: OfVolume,
			Sentence: "the verification of volume {} failed for backup %.8s: %s",
			Meaning:  "The last [verification](backups.md#verify-a-backup) of the newest backup has failed.",
		},
	}},
	{title: "Backups of the swarm", kinds: []Definition{
		{
			Kind: Rehearsal, Severity: Info, Subject: OfSwarm,
			Sentence: "this swarm is a restore test, not the real swarm",
			Meaning:  "The swarm is a [restore test](swarm-backups.md#test-the-restore), not the real swarm.",
		},
		{
			Kind: SwarmTargetMissing, Severity: Warning, Subject: OfTarget,
			Sentence: "the swarm is not backed up: the secret {}, which defines its backup target, is missing",
			Meaning:  "The secret that defines the target for backups of the swarm's state is missing.",
		},
		{
			Kind: SwarmBackupFailed, Severity: Warning, Subject: OfTarget,
			Sentence: "the backup of the swarm to {} failed: %s",
			Meaning:  "The last backup of the swarm has failed.",
		},
		{
			Kind: SwarmBackupOverdue, Severity: Warning, Subject: OfTarget,
			Sentence: "the backup of the swarm to {} is overdue",
			Meaning:  "A backup of the swarm is late.",
		},
	}},
}
