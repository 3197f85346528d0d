package main

func ofDeploys() []metric {
	const peer, peerValue = "`docker compose up -d --build` on one machine", "Deploy/compose s-edit"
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
	}
}
