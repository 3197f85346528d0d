package main

func ofProxy() []metric {
	var all []metric
	for _, m := range []metric{
		{
			name: "requests over TLS, kept connections", method: "wrk with 64 connections; the access log is on; client, proxy and backend on one machine",
			value: "kept/s", unit: "/s", ratio: atLeast(1.2),
		},
		{name: "requests over TLS, new connections", method: "the same, one request on each", value: "new/s", unit: "/s", ratio: atLeast(1)},
		{name: "requests with gzip", method: "kept connections, and a page of 32 kB; nginx compresses at its default level, 1", value: "gzip/s", unit: "/s", ratio: atLeast(1)},
		{
			name: "memory of the proxy, idle", method: "anonymous memory, with one route",
			value: "idle-MiB", unit: "MiB", ratio: atMost(0.3),
		},
		{name: "memory with 1,000 routes", method: "the same; each has its own certificate", value: "routes-MiB", unit: "MiB", ratio: atMost(0.3)},
	} {
		unit := m.value
		m.value, m.peer, m.peerValue = "Proxy/skep "+unit, "Traefik", "Proxy/traefik "+unit
		all = append(all, m)
		m.method, m.peer, m.peerValue, m.ratio = "the same", "nginx", "Proxy/nginx "+unit, target{}
		switch unit {
		case "kept/s":
			m.ratio, m.why = atLeast(0.9), whyNginx
		case "gzip/s":
			m.ratio, m.why = atLeast(1), whyGzip
		}
		all = append(all, m)
	}
	all = append(all, metric{
		name: "resident set of the proxy, idle", method: "with the pages of the program",
		value: "Proxy/skep rss-MiB", unit: "MiB", peer: "Traefik", peerValue: "Proxy/traefik rss-MiB", ratio: atMost(0.3), why: whyProxyRSS,
	})
	all = append(all, metric{
		name: "idle websockets over TLS", method: "on one node, while another site answers; each then carries a message",
		value: "ProxyWebsockets websockets", unit: "websockets", figure: atLeast(10000), why: whyWebsockets,
	}, metric{name: "memory with those websockets", method: "anonymous memory", value: "ProxyWebsockets MiB", unit: "MiB"})
	return append(all, ofSites()...)
}

// ofSites has the figures of real nodes.
func ofSites() []metric {
	all := []metric{{
		name: "a new route answers on all nodes", method: "three nodes; from the task's state running; the worst of 15",
		value: "NewRoute worst-ms", unit: "ms", figure: atMost(200),
	}}
	method := "POSTs to three nodes, on new and kept connections of HTTP/1.1 and HTTP/2"
	for _, e := range [][2]string{
		{"update", "an update"},
		{"crashing", "an update of two replicas to an image that crashes"},
		{"deaf", "one to an image that listens on 127.0.0.1"},
		{"drain", "a drain"},
		{"kill", "`kill -9` of a node's process"},
		{"upgrade", "an upgrade"},
	} {
		all = append(all, metric{name: "failed requests in " + e[1], method: method, value: "SiteChanges " + e[0] + "-failed", unit: "requests", figure: atMost(0)})
		method = "the same"
	}
	return append(all, metric{
		name: "failed requests while one replica with a volume is updated, or moved", method: "such POSTs to two nodes; an update, a rollback, a move and a drain",
		value: "OnlyTask failed", unit: "requests", figure: atMost(0),
	})
}
