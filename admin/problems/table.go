package problems

// Definition is what all problems of a kind have in common.
type Definition struct {
	Kind     Kind
	Severity Severity
	Subject  SubjectType
	// Sentence is a format of package fmt, in which {} stands for the subject's name.
	Sentence string
}

// Kinds returns the table of all kinds.
func Kinds() []Definition { return append(kindsOfMachines(), kindsOfWorkloads()...) }

func kindsOfMachines() []Definition {
	return []Definition{
		// The swarm and its managers.
		{NoLeader, Critical, OfSwarm, "the swarm has no leader: nothing can be changed, and what this manager tells may be old"},
		{LeaderUnknown, Critical, OfNode, "manager {} finds no leader"},
		{QuorumAtRisk, Warning, OfSwarm, "%d of %d managers are reachable: if one more fails, the swarm cannot be changed"},
		{EvenManagers, Info, OfSwarm, "%d managers survive no more failures than %d"},
		{RootInvalid, Critical, OfSwarm, "the swarm's root certificate is valid from %s to %s, and this machine's clock says %s"},
		{RootExpiring, Warning, OfSwarm, "the swarm's root certificate ends on %s"},
		{ExternalCAFails, Warning, OfSwarm, "the external certificate authority does not issue what nodes need: %s"},
		{NotifierFails, Warning, OfNotifier, "notifier {}: its posts fail since %s: %s"},
		{TooManyProblems, Warning, OfSwarm, "the swarm has more than %d problems: further ones are posted when others end"},
		{Test, Info, OfSwarm, "this is a test, and nothing is wrong"},

		// Nodes, as the managers see them.
		{NodeAbsent, Critical, OfNode, "%s {} is %s"},
		{NodeCopied, Warning, OfNode, "the machine at %s is a copy of node {} (%s), and is kept out of the swarm"},
		{NodeBelowLevel, Warning, OfNode, "node {} cannot be a manager: it has format level %d, and the swarm has level %d"},
		{NodeLacksPorts, Warning, OfNode, "node {} does not publish the ports in %s: update Skep on it"},
		{NodeUnreported, Warning, OfNode, "its problems are unknown%s"},
		{ReportsUnknown, Warning, OfSwarm, "the problems of the other nodes are unknown: %s"},
		{MoreNodes, Warning, OfSwarm, "%d more nodes have problems"},
		{MoreProblems, Warning, OfNode, "%d more problems"},
		{Unclassified, Warning, OfNode, "%s"},

		// What a node finds of itself.
		{NoSwarm, Info, OfNode, "this node is in no swarm yet"},
		{NodeRemoved, Critical, OfNode, "this node was removed from its swarm"},
		{NodeLocked, Critical, OfNode, "this node is locked"},
		{NotJoined, Critical, OfNode, "the swarm is in state %s"},
		{MembershipError, Critical, OfNode, "%s"},
		{NodeIsolated, Critical, OfNode, "this node has reached no leading manager for %s: its containers run on, but it takes no changes"},
		{AddressGone, Critical, OfNode, "this node advertises %s, which its machine does not have, so other nodes do not reach it"},
		{ClockSkew, Warning, OfNode, "this machine's clock is %s %s that of the manager %s"},
		{CertificateEarly, Critical, OfNode, "this node's certificate is not valid before %s, and its clock says %s"},
		{CertificateEnded, Critical, OfNode, "this node's certificate ended on %s"},
		{CertificateOverdue, Warning, OfNode, "no manager has replaced this node's certificate, which ends on %s"},
		{DiskFailed, Critical, OfNode, "a disk has failed: %s"},
		{DiskErrors, Warning, OfNode, "the file system of %s has recorded errors: %d since it was last checked"},
		{DiskFull, Critical, OfNode, "the disk is full: %s has %s"},
		{DiskNearlyFull, Warning, OfNode, "the disk is nearly full: %s has %s of %s left"},
		{DiskSlow, Warning, OfNode, "the disk is slow: a write to the Raft log takes %s, which delays changes and elections"},
		{ImagesNotRemoved, Warning, OfNode, "the disk is filling up, and unused images could not be removed: %v"},
		{OutOfMemory, Warning, OfNode, "the machine ran out of memory, and the kernel killed processes of %s"},
		{SystemOld, Info, OfNode, "the OS image is more than half a year old: its kernel is from %s"},
		{NoControlGroups, Critical, OfNode, "no container can run on this node: %s"},
		{CDIFileBroken, Warning, OfFile, "containers cannot get the devices of the CDI file {}: %s"},
		{FileDamaged, Warning, OfFile, "a damaged file was put aside, and the node goes on without it: {}"},
		{StateLost, Warning, OfNode, "%s"},
		{LogUnsent, Warning, OfContainer, "the log of container {} cannot be sent to %v"},
		{ServiceDockerPath, Warning, OfService, "service {} mounts %s, which has none of this node's volumes or logs"},
		{ContainerDockerPath, Warning, OfContainer, "container {} mounts %s, which has none of this node's volumes or logs"},
		{RaftSetAside, Info, OfFile, "Raft data that this node does not use was put aside: {}"},
		{NodeFileUnused, Warning, OfNode, "%sis not used: %s"},
		{NodeFilePartial, Warning, OfNode, "%sis followed only in part: %s"},
		{MachineFault, Warning, OfNode, "%s: %s"},
		{RecoveryKeyUnfetched, Warning, OfNode, "nobody has fetched the recovery key of the data partition: without it, a new mainboard or TPM means that the data is lost"},
		{PullFailed, Warning, OfImage, "image {} could not be pulled at %s: %s"},
		{MigrationUnfinished, Warning, OfNode, "the migration of %s is half done: %s"},
		{UsersRefused, Warning, OfNode, "this manager refuses the contexts of the swarm's users"},
		{RevocationLost, Warning, OfNode, "user %q was revoked after the backup that the swarm was restored from, so other nodes admit them again"},

		// Networks.
		{FirewallBlocks, Warning, OfNode, "%s"},
		{DataPortTaken, Critical, OfNode, "UDP port %d is in use by another program or VXLAN device, such as Docker's: overlay networks and published ports will not work on this node"},
		{GossipOff, Warning, OfNode, "gossip does not run, so lost nodes are noticed late: %s"},
		{TrafficInClear, Warning, OfSwarm, "the traffic between containers and from the proxy is not encrypted, and goes to the public addresses of %s"},
		{NodeBehindNAT, Warning, OfNode, "this node is behind NAT, at %s: without WireGuard, overlay networks, published ports and gossip do not reach it"},
		{TunnelSilent, Critical, OfNode, "this node does not reach %s through WireGuard, which needs UDP port %d"},
		{NetworkFault, Critical, OfNode, "the swarm's networks are not as they should be on this node: %s"},
		{NetworkMissing, Critical, OfNetwork, "network {} is missing on this node: %s"},
		{TasksUnreached, Critical, OfNode, "the tasks on %s do not answer this node on network %s, although the managers have them as running"},
		{PortConflict, Critical, OfService, "service {}: port %s on this node: %s"},
		{AddressUnserved, Critical, OfAddress, "address {}: %s"},
		{AddressFault, Critical, OfAddress, "address {}: %s"},
	}
}

func kindsOfWorkloads() []Definition {
	return []Definition{
		// Services and jobs.
		{ReleaseFailed, Warning, OfStack, "stack {}: release %d has failed"},
		{ServiceLacksTasks, Critical, OfService, "service {}: %s"},
		{ServiceUnhealthy, Warning, OfService, "service {}: its task runs, but fails its health check"},
		{UpdateHeld, Warning, OfService, "service {}: its update waits for a new task to serve"},
		{UpdatePaused, Warning, OfService, "service {}: its update is paused"},
		{TasksWait, Warning, OfService, "service {}: its new tasks wait for %s"},
		{PreDeployFailed, Warning, OfService, "service {}: its pre-deploy command has failed"},
		{PreDeployPending, Warning, OfService, "service {}: its pre-deploy command cannot start"},
		{ImageUnconfirmed, Info, OfService, "service {}: it may run an older image than the registry's"},
		{ImageFallback, Info, OfService, "service {}: a task may run an older image than the registry's"},
		{FormerVersion, Info, OfService, "service {} has an earlier version of %s %s, which stack %s has changed"},
		{JobFailed, Warning, OfService, "job {}: %s"},
		{JobSkipped, Warning, OfService, "job {}: %s"},
		{ContainerUnmoved, Critical, OfContainer, "container {} of the pool cannot be rescheduled"},

		// Sites.
		{ProxyDisabled, Warning, OfSwarm, "services have HTTP routes, but the proxy is not enabled"},
		{ProxyNowhere, Critical, OfSwarm, "no node that is up runs the HTTP proxy"},
		{ProxyOutdated, Critical, OfNode, "the HTTP proxy on {} is out of date"},
		{ProxyFault, Critical, OfNode, "%s"},
		{ProxyRefuses, Critical, OfNode, "the proxy refuses connections or requests: %s"},
		{ProxyLimits, Warning, OfNode, "the proxy refuses some requests: %s"},
		{ProxyTooOld, Warning, OfNode, "node {} is too old for settings of the proxy or of routes: update Skep on it"},
		{AccessLogFails, Warning, OfNode, "the proxy's access log cannot be written: %v"},
		{RouteFailing, Critical, OfService, "service {}: most requests for %s fail: %s"},
		{RouteUnserved, Critical, OfService, "a route of service {} is not served: %s"},
		{SiteUncertified, Critical, OfHost, "{} has no certificate: %s"},
		{SiteExpired, Critical, OfHost, "the certificate of {} has expired: it was valid until %s"},
		{SiteExpiring, Warning, OfHost, "the certificate of {} expires soon: it is valid until %s"},
		{SiteUnrenewed, Warning, OfHost, "the certificate of {} could not be renewed: %s"},

		// Local volumes and bind mounts.
		{VolumeLeftBehind, Warning, OfService, "service {}: volume %s was left behind on %s; %s now runs on %s with another volume of that name"},
		{DirectoryLeftBehind, Warning, OfService, "service {}: directory %s was left behind on %s; %s now runs on %s with another directory of that path"},
		{DataSplit, Warning, OfVolume, "%s {} is split, and each node has its own copy: %s"},
		{VolumeMissing, Warning, OfVolume, "volume {} of service %s was not restored with the swarm: on %s, its task starts with an empty one"},
		{StrayFiles, Warning, OfFile, "{} has files that are in no volume, so no container sees them"},

		// Volumes of the swarm.
		{VolumeNotRemoved, Warning, OfVolume, "volume {} is not removed yet"},
		{VolumeFailedOver, Warning, OfVolume, "volume {} has failed over from %s, and lacks what was written between %s and %s"},
		{VolumeCannotFailOver, Warning, OfVolume, "volume {} cannot fail over: %s"},
		{VolumeRival, Critical, OfVolume, "volume {} is on both %s and %s"},
		{VolumeHomeLost, Critical, OfVolume, "volume {} has lost its home: that node was removed from the swarm"},
		{VolumeHomeDown, Critical, OfVolume, "volume {} is on %s, which is down"},
		{VolumeUnusable, Critical, OfVolume, "volume {} cannot be used on %s: %s"},
		{VolumeBehind, Critical, OfVolume, "volume {} on %s is not its newest data: %s"},
		{VolumeEmptied, Critical, OfVolume, "volume {} has lost its files: %s"},
		{VolumeHasEarlier, Critical, OfVolume, "volume {} is not started empty: %s"},
		{VolumeBesideEarlier, Critical, OfVolume, "volume {} has started empty, and a node has since come with the data of an earlier volume of that name"},
		{VolumeShrinks, Critical, OfVolume, "volume {} has lost most of its files %s, and %s still has them"},
		{VolumeTwoWriters, Warning, OfVolume, "volume {} is now on %s, but its former task may still run on %s, which is not connected"},
		{VolumeNotRestored, Critical, OfVolume, "volume {} was not restored: %s"},
		{VolumeBlocksDrain, Warning, OfVolume, "volume {} cannot leave the drained node %s: %s"},
		{VolumeMoveFailed, Warning, OfVolume, "the last move or restore of volume {} failed: %s"},
		{VolumeLacksCopies, Warning, OfVolume, "volume {} has %d of %d standby copies up to date"},
		{VolumeSetAside, Warning, OfVolume, "volume {} was set aside: it may have data that volume %s lacks"},
		{VolumeReplaced, Info, OfVolume, "volume {} was set aside: it has the data that volume %s had before a restore or promotion"},

		// Backups of volumes.
		{BackupTargetMissing, Warning, OfVolume, "volume {} is not backed up: the secret %s, which describes its target, is missing"},
		{BackupFailed, Warning, OfVolume, "the backup of volume {} failed: %s"},
		{BackupOverdue, Warning, OfVolume, "the backup of volume {} is overdue by %s"},
		{BackupEmpty, Warning, OfVolume, "the last backup of volume {} is empty"},
		{BackupShrunk, Warning, OfVolume, "the last backup of volume {} is a fraction of an earlier one: it has %s in %d files"},
		{BackupLacksData, Warning, OfVolume, "the last backup of volume {} may lack the service's data: %s"},
		{BackupDamaged, Warning, OfVolume, "backups of volume {} cannot be restored: %s"},
		{BackupsGone, Warning, OfVolume, "earlier backups of volume {} are gone: its target %s no longer has backup %.8s, which was the newest"},
		{BackupUnproved, Warning, OfVolume, "the verification of volume {} failed for backup %.8s: %s"},

		// Backups of the swarm.
		{Rehearsal, Info, OfSwarm, "this swarm is a rehearsal of a restore, and not the real one"},
		{SwarmTargetMissing, Warning, OfTarget, "the swarm is not backed up: the secret {}, which describes its target, is missing"},
		{SwarmBackupFailed, Warning, OfTarget, "the backup of the swarm to {} failed: %s"},
		{SwarmBackupOverdue, Warning, OfTarget, "the backup of the swarm to {} is overdue"},
	}
}
