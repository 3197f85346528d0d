package problems

// machineGroups is the part of the table of problem kinds ([Kinds]) for the swarm, its nodes and its networks. Each
// row is a [Definition]. Sentence is the message of "skep status": {} stands for the subject's name, and the check
// that finds the problem supplies the values of the % verbs to [New]. Meaning and the titles go into the manual.
var machineGroups = []group{
	{title: "The swarm and its managers", kinds: []Definition{
		{
			Kind: NoLeader, Severity: Critical, Subject: OfSwarm,
			Sentence: "the swarm has no leader: nothing can be changed, and what this manager tells may be old",
			Meaning:  "This manager finds no leader, so nothing can be changed. See [Lost quorum](recover.md#lost-quorum).",
		},
		{
			Kind: LeaderUnknown, Severity: Critical, Subject: OfNode,
			Sentence: "manager {} finds no leader",
			Meaning:  "The same problem, as a manager without a leader posts it to notifiers.",
		},
		{
			Kind: QuorumAtRisk, Severity: Warning, Subject: OfSwarm,
			Sentence: "%d of %d managers are reachable: if one more fails, the swarm cannot be changed",
			Meaning:  "The swarm loses its quorum if one more manager fails. See [Lost node](recover.md#lost-node).",
		},
		{
			Kind: UnlockKeyUnfetched, Severity: Warning, Subject: OfSwarm,
			Sentence: "the swarm is not protected yet: autolock begins once somebody has fetched the unlock key",
			Meaning:  "Autolock is on, but the managers don't lock until the [unlock key](access.md#unlock-a-node) has been fetched.",
		},
		{
			Kind: EvenManagers, Severity: Info, Subject: OfSwarm,
			Sentence: "%d managers survive no more failures than %d",
			Meaning:  "The number of managers is even.",
		},
		{
			Kind: RootInvalid, Severity: Critical, Subject: OfSwarm,
			Sentence: "the swarm's root certificate is valid from %s to %s, and this machine's clock says %s",
			Meaning:  "The root certificate is not valid by this machine's clock.",
		},
		{
			Kind: RootExpiring, Severity: Warning, Subject: OfSwarm,
			Sentence: "the swarm's root certificate ends on %s",
			Meaning:  "The root certificate ends soon.",
		},
		{
			Kind: ExternalCAFails, Severity: Warning, Subject: OfSwarm,
			Sentence: "the external certificate authority does not issue what nodes need: %s",
			Meaning:  "The external certificate authority does not issue certificates.",
		},
		{
			Kind: NotifierFails, Severity: Warning, Subject: OfNotifier,
			Sentence: "notifier {}: its posts fail since %s: %s",
			Meaning:  "Posts to a notifier fail.",
		},
		{
			Kind: TooManyProblems, Severity: Warning, Subject: OfSwarm,
			Sentence: "the swarm has more than %d problems: further ones are posted when others end",
			Meaning:  "There are more problems than a notifier keeps track of. It is only posted.",
		},
		{
			Kind: Test, Severity: Info, Subject: OfSwarm,
			Sentence: "this is a test, and nothing is wrong",
			Meaning:  "The message of `skep notify test`. It is only posted.",
		},
	}},
	{title: "Nodes, as the managers see them", kinds: []Definition{
		{
			Kind: NodeAbsent, Severity: Critical, Subject: OfNode,
			Sentence: "%s {} is %s",
			Meaning:  "A node is down or not ready, or the other managers do not reach a manager. See [Lost node](recover.md#lost-node).",
		},
		{
			Kind: NodeOtherSwarm, Severity: Warning, Subject: OfNode,
			Sentence: "the address of node {} now serves another swarm, %q",
			Meaning:  "A member's machine has created [a second swarm](access.md#how-a-context-recognises-its-swarm), usually after a reinstall with `swarm.init` in its node file.",
		},
		{
			Kind: NodeCopied, Severity: Warning, Subject: OfNode,
			Sentence: "the machine at %s is a copy of node {} (%s), and is kept out of the swarm",
			Meaning:  "A second machine has the identity of a node.",
		},
		{
			Kind: NodeBelowLevel, Severity: Warning, Subject: OfNode,
			Sentence: "node {} cannot be a manager: it has format level %d, and the swarm has level %d",
			Meaning:  "A manager's version cannot read the swarm's state.",
		},
		{
			Kind: NodeLacksPorts, Severity: Warning, Subject: OfNode,
			Sentence: "node {} does not publish the ports in %s: update Skep on it",
			Meaning:  "A node's version cannot publish ports at chosen addresses.",
		},
		{
			Kind: NodeUnreported, Severity: Warning, Subject: OfNode,
			Sentence: "its problems are unknown%s",
			Meaning:  "A node does not report its problems.",
		},
		{
			Kind: ReportsUnknown, Severity: Warning, Subject: OfSwarm,
			Sentence: "the problems of the other nodes are unknown: %s",
			Meaning:  "The leader did not answer with the reports of the other nodes.",
		},
		{
			Kind: MoreNodes, Severity: Warning, Subject: OfSwarm,
			Sentence: "%d more nodes have problems",
			Meaning:  "More nodes have problems than are listed.",
		},
		{
			Kind: MoreProblems, Severity: Warning, Subject: OfNode,
			Sentence: "%d more problems",
			Meaning:  "A node has more problems than its report holds.",
		},
		{
			Kind: Unclassified, Severity: Warning, Subject: OfNode,
			Sentence: "%s",
			Meaning:  "A problem from a node whose version has no kinds.",
		},
	}},
	{title: "Problems that a node reports itself", kinds: []Definition{
		{
			Kind: NoSwarm, Severity: Info, Subject: OfNode,
			Sentence: "this node is in no swarm yet",
			Meaning:  "The node is in no swarm.",
		},
		{
			Kind: NodeRemoved, Severity: Critical, Subject: OfNode,
			Sentence: "this node was removed from its swarm",
			Meaning:  "The node was removed from its swarm.",
		},
		{
			Kind: RotatedKeyUnfetched, Severity: Warning, Subject: OfNode,
			Sentence: "nobody has fetched the new unlock key, and the old one no longer unlocks the managers",
			Meaning:  "The [unlock key](access.md#unlock-a-node) was rotated through Docker's API on this manager. Fetch it before the managers restart.",
		},
		{
			Kind: NodeLocked, Severity: Critical, Subject: OfNode,
			Sentence: "this node is locked",
			Meaning:  "The node waits for its unlock key.",
		},
		{
			Kind: NotJoined, Severity: Critical, Subject: OfNode,
			Sentence: "the swarm is in state %s",
			Meaning:  "The node is still joining its swarm, or has failed to.",
		},
		{
			Kind: MembershipError, Severity: Critical, Subject: OfNode,
			Sentence: "%s",
			Meaning:  "The node's membership of the swarm is in an error state.",
		},
		{
			Kind: NodeIsolated, Severity: Critical, Subject: OfNode,
			Sentence: "this node has reached no leading manager for %s: its containers run on, but it takes no changes",
			Meaning:  "The node reaches no leader.",
		},
		{
			Kind: AddressGone, Severity: Critical, Subject: OfNode,
			Sentence: "this node advertises %s, which its machine does not have, so other nodes do not reach it",
			Meaning:  "The machine no longer has the address that the node advertises.",
		},
		{
			Kind: ManagerUnreached, Severity: Warning, Subject: OfNode,
			Sentence: "this node does not reach the manager %s, and will be cut off if that becomes the leader",
			Meaning:  "A node reaches only [some of the managers](wireguard.md#managers-with-private-addresses).",
		},
		{
			Kind: ClockSkew, Severity: Warning, Subject: OfNode,
			Sentence: "this machine's clock is %s %s that of the manager %s",
			Meaning:  "The machine's clock differs from a manager's by more than 10 seconds.",
		},
		{
			Kind: CertificateEarly, Severity: Critical, Subject: OfNode,
			Sentence: "this node's certificate is not valid before %s, and its clock says %s",
			Meaning:  "The node's certificate is not valid yet by its clock.",
		},
		{
			Kind: CertificateEnded, Severity: Critical, Subject: OfNode,
			Sentence: "this node's certificate ended on %s",
			Meaning:  "The node's certificate has ended.",
		},
		{
			Kind: CertificateOverdue, Severity: Warning, Subject: OfNode,
			Sentence: "no manager has replaced this node's certificate, which ends on %s",
			Meaning:  "The node's certificate should have been renewed.",
		},
		{
			Kind: DiskFailed, Severity: Critical, Subject: OfNode,
			Sentence: "a disk has failed: %s",
			Meaning:  "A disk with data of the node [has failed](recover.md#failed-disk): it is gone or read-only, returns errors, or doesn't answer.",
		},
		{
			Kind: DiskErrors, Severity: Warning, Subject: OfNode,
			Sentence: "the file system of %s has recorded errors: %d since it was last checked",
			Meaning:  "An ext4 file system with data of the node has recorded errors, and still takes writes.",
		},
		{
			Kind: DiskFull, Severity: Critical, Subject: OfNode,
			Sentence: "the disk is full: %s has %s",
			Meaning:  "A disk with data of the node has no room, or no inodes.",
		},
		{
			Kind: DiskNearlyFull, Severity: Warning, Subject: OfNode,
			Sentence: "the disk is nearly full: %s has %s of %s left",
			Meaning:  "Such a disk is [short of space or inodes](disk-space.md#warnings), although Skep has deleted what it can.",
		},
		{
			Kind: DiskFilling, Severity: Warning, Subject: OfNode,
			Sentence: "the disk is filling up: %s will be full within about two weeks",
			Meaning:  "At [its present rate](disk-space.md#warnings), a disk will be full although Skep deletes what it can.",
		},
		{
			Kind: TaskFilesDeleted, Severity: Info, Subject: OfNode,
			Sentence: "the disk was nearly full, so the files of finished tasks were deleted from %s",
			Meaning:  "Within the last day, the node has deleted the [writable layers of finished tasks](disk-space.md#finished-tasks).",
		},
		{
			Kind: EarlierStatesDeleted, Severity: Warning, Subject: OfNode,
			Sentence: "the disk was nearly full, so earlier states of volumes were deleted from %s",
			Meaning:  "Within the last day, the node has deleted earlier states of volumes [to free disk space](disk-space.md#what-a-node-deletes).",
		},
		{
			Kind: DiskSlow, Severity: Warning, Subject: OfNode,
			Sentence: "the disk is slow: a write to the Raft log takes %s, which delays changes and elections",
			Meaning:  "Writes to the Raft log are slow.",
		},
		{
			Kind: ImagesNotRemoved, Severity: Warning, Subject: OfNode,
			Sentence: "the disk is filling up, and unused images could not be removed: %v",
			Meaning:  "Unused images could not be removed from a disk that fills up.",
		},
		{
			Kind: OutOfMemory, Severity: Warning, Subject: OfNode,
			Sentence: "the machine ran out of memory, and the kernel killed processes of %s",
			Meaning:  "Within the last hour the machine [ran out of memory](limits.md#when-memory-runs-out), and the kernel killed processes of the containers that are named.",
		},
		{
			Kind: SystemOld, Severity: Info, Subject: OfNode,
			Sentence: "the OS image is more than half a year old: its kernel is from %s",
			Meaning:  "The kernel of the OS image is more than half a year old, and [lacks the fixes since then](os-update.md#kernel-fixes).",
		},
		{
			Kind: NoControlGroups, Severity: Critical, Subject: OfNode,
			Sentence: "no container can run on this node: %s",
			Meaning:  "Control groups are missing, so no container can run.",
		},
		{
			Kind: CDIFileBroken, Severity: Warning, Subject: OfFile,
			Sentence: "containers cannot get the devices of the CDI file {}: %s",
			Meaning:  "A [CDI file](gpus.md) cannot be read, or has a device that another file has, too.",
		},
		{
			Kind: FileDamaged, Severity: Warning, Subject: OfFile,
			Sentence: "a damaged file was put aside, and the node goes on without it: {}",
			Meaning:  "A file could not be read, and was put aside.",
		},
		{
			Kind: StateLost, Severity: Warning, Subject: OfNode,
			Sentence: "%s",
			Meaning:  "The node has lost a record of its own, such as that of a container.",
		},
		{
			Kind: LogUnsent, Severity: Warning, Subject: OfContainer,
			Sentence: "the log of container {} cannot be sent to %v",
			Meaning:  "A container's log does not reach the receiver of its log driver.",
		},
		{
			Kind: ServiceDockerPath, Severity: Warning, Subject: OfService,
			Sentence: "service {} mounts %s, which has none of this node's volumes or logs",
			Meaning:  "A task [mounts a path in `/var/lib/docker`](tools.md#dockers-paths) that is empty, or left by a Docker that no longer runs.",
		},
		{
			Kind: ContainerDockerPath, Severity: Warning, Subject: OfContainer,
			Sentence: "container {} mounts %s, which has none of this node's volumes or logs",
			Meaning:  "The same for a container that belongs to no service.",
		},
		{
			Kind: RaftSetAside, Severity: Info, Subject: OfFile,
			Sentence: "Raft data that this node does not use was put aside: {}",
			Meaning:  "The data directory has Raft data that the node does not use.",
		},
		{
			Kind: NodeFileUnused, Severity: Warning, Subject: OfNode,
			Sentence: "%sis not used: %s",
			Meaning:  "The node does not run with its node file.",
		},
		{
			Kind: NodeFilePartial, Severity: Warning, Subject: OfNode,
			Sentence: "%sis followed only in part: %s",
			Meaning:  "The node runs without a part of its node file.",
		},
		{
			Kind: NoTimeServer, Severity: Warning, Subject: OfNode,
			Sentence: "the machine has no time server, so its clock drifts",
			Meaning:  "Neither the node file nor DHCP names a [time server](os-image.md#set-the-time) for a machine with the OS image.",
		},
		{
			Kind: MachineFault, Severity: Warning, Subject: OfNode,
			Sentence: "%s: %s",
			Meaning:  "A part of a machine with the OS image has a fault, such as a disk or a network card.",
		},
		{
			Kind: NextBootFails, Severity: Warning, Subject: OfNode,
			Sentence: "this machine would not come back from a reboot with its swarm and its data: %s",
			Meaning:  "The node works now, but not after [its next boot](configure-node.md#the-next-boot).",
		},
		{
			Kind: RecoveryKeyUnfetched, Severity: Warning, Subject: OfNode,
			Sentence: "nobody has fetched the recovery key of the data partition: without it, a new mainboard or TPM means that the data is lost",
			Meaning:  "Nobody has fetched the recovery key of an encrypted data partition.",
		},
		{
			Kind: PullFailed, Severity: Warning, Subject: OfImage,
			Sentence: "image {} could not be pulled at %s: %s",
			Meaning:  "An image could not be pulled.",
		},
		{
			Kind: MigrationUnfinished, Severity: Warning, Subject: OfNode,
			Sentence: "the migration of %s is half done: %s",
			Meaning:  "A stack is being moved [from Docker](migrate.md) or back, or that move was interrupted.",
		},
		{
			Kind: UsersRefused, Severity: Warning, Subject: OfNode,
			Sentence: "this manager refuses the contexts of the swarm's users",
			Meaning:  "A manager does not accept the contexts of [`skep credentials add`](access.md#users-belong-to-the-swarm), or they do not accept its certificate.",
		},
		{
			Kind: UserExpiring, Severity: Warning, Subject: OfUser,
			Sentence: "the certificate of user {} (%s) %s",
			Meaning:  "A certificate that is in use, or the last admin's, [ends soon](access.md#renew-a-certificate) or has just ended.",
		},
		{
			Kind: APIExpiring, Severity: Warning, Subject: OfNode,
			Sentence: "the certificate %q, which this node's API needs on TCP, %s",
			Meaning:  "A certificate or an authority of `admin.tls`, or of the swarm's users, ends soon or has ended.",
		},
		{
			Kind: AuditLarge, Severity: Warning, Subject: OfNode,
			Sentence: "the audit log takes %s",
			Meaning:  "The [audit log](security.md#the-audit-log) is large, and only an admin can trim it.",
		},
		{
			Kind: RevocationLost, Severity: Warning, Subject: OfNode,
			Sentence: "user %q was revoked after the backup that the swarm was restored from, so other nodes admit them again",
			Meaning:  "The swarm was restored from a backup that is older than a [revocation](access.md#revoke-a-users-access) which this node knows.",
		},
	}},
	{title: "Networks", kinds: []Definition{
		{
			Kind: FirewallBlocks, Severity: Warning, Subject: OfNode,
			Sentence: "%s",
			Meaning:  "Another firewall on the machine drops the traffic of containers.",
		},
		{
			Kind: UfwBypassed, Severity: Warning, Subject: OfNode,
			Sentence: "published ports bypass ufw, because Docker is or was installed on this machine: %s",
			Meaning:  "Published ports are open although ufw does not allow them. See [Next to Docker](firewall.md#next-to-docker).",
		},
		{
			Kind: DataPortTaken, Severity: Critical, Subject: OfNode,
			Sentence: "UDP port %d is in use by another program or VXLAN device, such as Docker's: overlay networks and published ports will not work on this node",
			Meaning:  "Another program has the UDP port of overlay networks.",
		},
		{
			Kind: GossipOff, Severity: Warning, Subject: OfNode,
			Sentence: "gossip does not run, so lost nodes are noticed late: %s",
			Meaning:  "The node takes no part in gossip.",
		},
		{
			Kind: NetworkFault, Severity: Critical, Subject: OfNode,
			Sentence: "the swarm's networks are not as they should be on this node: %s",
			Meaning:  "The node could not set up the swarm's networks.",
		},
		{
			Kind: NetworkMissing, Severity: Critical, Subject: OfNetwork,
			Sentence: "network {} is missing on this node: %s",
			Meaning:  "A network could not be created on a node.",
		},
		{
			Kind: TrafficInClear, Severity: Warning, Subject: OfSwarm,
			Sentence: "the traffic between containers and from the proxy is not encrypted, and goes to the public addresses of %s",
			Meaning:  "Nodes at public addresses get the traffic of containers without [WireGuard](wireguard.md).",
		},
		{
			Kind: SubnetFilling, Severity: Warning, Subject: OfNetwork,
			Sentence: "network {} has given out %d of its %d addresses",
			Meaning:  "An overlay network has less than a tenth of its addresses left. Without one, a task can't start.",
		},
		{
			Kind: SubnetCollides, Severity: Warning, Subject: OfNetwork,
			Sentence: "network {} has %s, which overlaps the route to %s on %s: its containers and the machines at those addresses do not reach each other",
			Meaning:  "A network [hides addresses](networks.md#subnets) that a node has a route to.",
		},
		{
			Kind: OnlyIPv6, Severity: Warning, Subject: OfNode,
			Sentence: "this machine reaches the internet only by IPv6, and the containers on network %s have only IPv4",
			Meaning:  "The machine has [only IPv6](networks.md#machines-with-only-ipv6), and a bridge network has none.",
		},
		{
			Kind: NodeBehindNAT, Severity: Warning, Subject: OfNode,
			Sentence: "this node is behind NAT, at %s: without WireGuard, overlay networks, published ports and gossip do not reach it",
			Meaning:  "The node is behind NAT, and the swarm has no WireGuard.",
		},
		{
			Kind: TunnelSilent, Severity: Critical, Subject: OfNode,
			Sentence: "this node does not reach %s through WireGuard, which needs UDP port %d",
			Meaning:  "Nodes that are up do not answer this one through WireGuard.",
		},
		{
			Kind: TunnelRelayed, Severity: Warning, Subject: OfNode,
			Sentence: "this node reaches the manager %s only through another one, because UDP port %d does not get through",
			Meaning:  "The node's tasks depend on fewer managers than the swarm has, because [a port of WireGuard](wireguard.md#ports) is closed.",
		},
		{
			Kind: TasksUnreached, Severity: Critical, Subject: OfNode,
			Sentence: "the tasks on %s do not answer this node on network %s, although the managers have them as running",
			Meaning:  "Tasks on other nodes do not answer this node.",
		},
		{
			Kind: PortConflict, Severity: Critical, Subject: OfService,
			Sentence: "service {}: port %s on this node: %s",
			Meaning:  "A node cannot publish a port of a service.",
		},
		{
			Kind: AddressUnserved, Severity: Critical, Subject: OfAddress,
			Sentence: "address {}: %s",
			Meaning:  "A floating address has no holder, or something does not answer at it.",
		},
		{
			Kind: AddressFault, Severity: Critical, Subject: OfAddress,
			Sentence: "address {}: %s",
			Meaning:  "A node cannot take a floating address that is assigned to it.",
		},
	}},
}
