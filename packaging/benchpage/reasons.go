package main

// Why targets are missed, or what limits a figure that has none. The rows beside them have the measurements.
const (
	whyStart     = "Skep and runc both start a container by libcontainer, here with the same configuration, and Skep adds a shim. Single runs fall on either side of the target."
	whyContainer = "Nearly all of a start is libcontainer's two processes, which `runc run` needs as well: see the row of its limit."
	whyTasks     = "The start of many tasks keeps all cores busy, and the node's process has the smaller part of that. The rest is libcontainer's two processes for each container, " +
		"with their mounts, cgroups and namespaces in the kernel."
	whyPull = "In a profile by `perf`, containerd's unpacker took 60 % of the node's processor time, mostly in system calls for each file, and decompression with hashing 31 % beside it. " +
		"Skep then waits until the layer is on the disk. Timed alone, `tar -xz` and `sync` of the same files take 0.8 of Skep's time, and 0.33 of dockerd's."
	whyRebuild = "The node reads all files twice, for the cache key and for the new layer, and creates them all again, because the layer is new. The first pass cannot overlap with the others."
	whyFolder  = "rsync compares sizes and times. Skep reads every file on the client, so that no edit is missed. " +
		"In a profile by `perf`, that took 0.5 s of 2.2 s, sending and comparing the list of files 0.3 s, and the node's plan 0.45 s. Read-only files are also unpacked for each task, in 0.8 s."
	whyFolderGap   = "The node compares the lists of files twice more after the old task has ended, and twice waits until the file system has written everything."
	whyCachedBuild = "The node reads no file, but walks through its copy four times: for fixed times, for fsutil's comparison, for the cache key and for the size."
	whyLayer       = "dockerd compresses a layer when it is pushed. Skep does so at once, because other nodes fetch the image by the layer's digest. In a profile by `perf`, that took about half of the node's processor time, on all cores."
	whyRemoval     = "Each removal rewrites the one file with all names, so that a crash never leaves half a change, and lists all blobs. Both take time for each image."
	whyVolumeCp    = "The client is docker's `cp`, whose archiver checks each element of each path. In a profile by `perf`, it took 2.5 s of processor time to pack and 5 s to unpack, and the node 2.5 s and 0.8 s."
	whyServices    = "Each container has the addresses of all services on its network, so each new service changes a table in each of them: a sixth of the node's processor time in a profile by `perf`. " +
		"A quarter went to looking for the ports of recently started tasks, which goes on for longer in a longer deploy."
	whyNginx = "In a profile by `perf`, system calls took 40 % of the proxy's processor time, and the rest was spread over net/http's server, TLS and the scheduler. " +
		"Garbage collection took under 2 %. Coming closer would take an HTTP server of our own."
	whyGzip     = "In a profile by `perf`, compression took about 55 % of the proxy's processor time, and the kernel 20 %. Single runs fall on either side of the target."
	whyFollower = "A follower asks the leader twice for a write, once to read and once to commit, and then waits to hear of the commit. " +
		"The rows of a read show what one such request costs, over HTTP/2 and TLS. Here all three managers share the same cores."
	whyRemote = "The way to a remote task has VXLAN and two more bridges, which the further hop lacks: the plain overlay shows what they cost without any NAT. " +
		"In a profile by `perf`, all nftables rules on that way took 5 % of the processor time."
	whyMemory   = "Most of an idle node's memory is the binary in the page cache. The kernel maps more of it than is used, and can take it back."
	whyVersion  = "Go initialises every linked library at each start. In a profile by `perf`, that took about 40 % of the processor time, nearly half of it in docker/cli's JSON Schema library, which compiles its own schemas. Garbage collection took 11 %, building the tree of commands 9 %, and the command itself 2 %."
	whyImage    = "On an emulated processor, over half of the kernel's part is loading the signed modules for disks and networks."
	whyOwnStart = "By the times in a boot's log, a third of Skep's part is unpacking and starting the binary, and a quarter is the start of the node. A machine without a node file also waits 4 s for a drive that may have one."
	whyReplica  = "The replica also seals each entry and applies it to three stores, on the same cores. Bare Raft does neither."
	whyAPI      = "A write by the API is a read and then a commit, with TLS between the managers and a record in the audit log. " +
		"The read keeps a manager without a quorum from making a change whose outcome is unknown. Many clients fill the cores that they share with the managers. " +
		"The bare API shows what HTTP and the read alone cost."
	whyIdle       = "Idle managers pay for the timers of Raft and gossip. Longer timers would delay the election after a loss."
	whyTask       = "A task has the API's own types, so that nothing is converted."
	whyScheduler  = "The scheduler's rate follows the speed of the processor and its memory: under Growth, a bare loop that only copies the tasks takes about a third of its time."
	whyAssign     = "The simulated agents share the cores with the managers, and their heartbeats alone take a part of them: see Growth. Swarms of this size are not tuned further."
	whyEndpoint   = "The time includes the Raft commits that create the task, give it an address and choose its node. All 51 nodes, and the start of the task's container, share the machine's cores, and fill them. In a profile by `perf`, no part stood out: garbage collection took 10 % of the processor time, the kernel's walk of its table of connections 7 %, saving the names for the keeper 4 %, and planning 4 %. Before Linux 6.12 the table has to be listed, which takes several times as long."
	whySnapshot   = "Snapshots use the general CBOR library, which works by reflection. A hand-written codec saves them about five times faster, but would be a second implementation of the format."
	whyVolumeIO   = "Both volumes are bind mounts of directories on one file system, so single runs fall on either side of the target."
	whyVolumeCopy = "The copy itself is faster than rsync: see Copies of volumes. The rest is the way through the leader, with two TLS connections. Here all three nodes share the same cores."
	whyLongPause  = "The last sync looks at every file. Timed alone, with 1 % of the files changed and the others empty, it takes 0.2 s for 10,000 files and 2.8 s for 100,000. The task needs 0.04 s to rewrite 100 files."
	whySpace      = "The home and the standby each store the files that change twice. The new home and the failed one each keep their earlier states for 27 hours, on a tree of their own. The states of the failed one could share the data that is set aside, but would end when a user writes to that or removes it."
	whyProxyRSS   = "The proxy runs from the node's binary, whose pages are nearly all of its resident set. The node has the same pages, so the machine keeps them once."
	whyWebsockets = "A websocket takes two files. Where a process may open only 20,000, as on the measured machine, the proxy keeps the last 400 for other sites."
	whyEdit       = "The command has built the image and changed the service after a small part of the time: see its row. The rest is the rolling update, until every node has answered. A request that gets no answer meanwhile costs the benchmark 0.2 s."
	whyScrape     = "In a profile by `perf`, half of a scrape was system calls, mostly to open and read files. Single runs fall on either side of the target."
	whyRestore    = "In a profile, a restore of 1 GB took 2.7 s of processor time. Nearly half of that decrypts and verifies the data, and most of the rest is system calls for each file."
	whyScratch    = "Over four runs, the ratio for scratch space was between 0.98 and 1.2. About four fifths of Skep's time were the restore itself."
	whyOverlay    = "The overlay is the kernel's VXLAN, with a bridge and a veth pair at each end."
	whyTunnel     = "wireguard-go gets a bare TCP stream in batches of 64 kB, but VXLAN packet by packet: in a profile by `perf`, reading and writing its device took 43 % of the processor time. With the kernel's WireGuard, runs on emulated machines gave 0.65 to 0.88, and VXLAN without UDP checksums was slower. The further headers alone limit the ratio to 0.96."
	whyMesh       = "The routing mesh is in the kernel: a further hop with NAT and, for a remote task, VXLAN. Here all hops share the same cores."
)
