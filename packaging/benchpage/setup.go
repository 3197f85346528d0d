package main

func ofSetup() []metric {
	const peer = "the same steps in a script"
	return []metric{
		{
			name: "from a bare server to a responding site", method: "`skep node add` over ssh and a deploy, on Debian with systemd; median of five",
			value: "Setup/site s-command", unit: "s", peer: peer, peerValue: "Setup/site s-script", ratio: atMost(1.2),
		},
		{
			name: "from three booted machines to a locked swarm", method: "`skep node add --manager --autolock`; both include the test of the overlay; median of five",
			value: "Setup/lock s-command", unit: "s", peer: peer, peerValue: "Setup/lock s-script", ratio: atMost(1.2),
		},
	}
}
