package main

func ofDeploys() []metric {
	const peer, peerValue = "`docker compose up -d --build` on one machine", "Deploy/compose s-edit"
	const rsync = "`rsync -a` and `docker restart`"
	return []metric{
		{
			name: "an edited line is served by three nodes", method: "`skep stack deploy` builds the image and updates a service of one replica; median of five",
			value: "Deploy/replicas=1 s-edit", unit: "s", peer: peer, peerValue: peerValue, ratio: atMost(1), why: whyEdit,
		},
		{name: "of this, the command", method: "with `--detach`", value: "Deploy/replicas=1 s-command", unit: "s"},
		{
			name: "an edited line, with a replica on each node", method: "each new task starts once the one before it serves, while the old ones stop",
			value: "Deploy/replicas=3 s-edit", unit: "s", peer: peer, peerValue: peerValue, ratio: atMost(1.2), why: whyEdit,
		},
		{
			name: "a deploy that changes nothing", method: "20 services with a volume each; median of five",
			value: "Deploy/unchanged s-deploy", unit: "s", figure: atMost(1),
		},
		{
			name: "an edit in a writable directory", method: "one of 20,000 files, until a new task has it; median of three",
			value: "FolderEdit/volume s-skep", unit: "s", peer: rsync, peerValue: "FolderEdit/volume s-rsync", ratio: atMost(2), why: whyFolder,
		},
		{name: "of this, no task runs", method: "from the end of one container to the start of the next", value: "FolderEdit/volume s-stopped", unit: "s", figure: atMost(0.3), why: whyFolderGap},
		{
			name: "an edit in a read-only directory", method: "the same with `:ro`",
			value: "FolderEdit/files s-skep", unit: "s", peer: rsync, peerValue: "FolderEdit/files s-rsync", ratio: atMost(2), why: whyFolder,
		},
		{
			name: "a cached build by buildx", method: "20,000 unchanged files, which one `COPY` takes; median of seven",
			value: "CachedBuild s-skep", unit: "s", peer: "dockerd 26.1", peerValue: "CachedBuild s-dockerd", ratio: atMost(1), why: whyCachedBuild,
		},
		{
			name: "a deploy that builds them", method: "the same files as the context of `skep stack deploy`; median of five",
			value: "UnchangedContext s-skep", unit: "s", peer: "buildx and Compose", peerValue: "UnchangedContext s-dockerd", ratio: atMost(0.5),
		},
		withManyServices("the node's processor time for a first deploy", "deploy-cpu-s"),
		withManyServices("a deploy that changes nothing", "again-s"),
		withManyServices("`skep status`", "status-s"),
		withManyServices("`skep stack logs`", "logs-s"),
		withManyServices("`skep stack rm`, until the tasks have ended", "rm-s"),
	}
}

// withManyServices returns a row for how something grows with the number of services.
func withManyServices(name, result string) metric {
	return metric{
		name: "300 services: " + name, method: "on one node, with 100 on each network", why: whyServices,
		value: "ManyServices/services=300 " + result, unit: "s", peer: "that with 30", peerValue: "ManyServices/services=30 " + result, ratio: atMost(12),
	}
}
