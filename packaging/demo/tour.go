package main

import (
	"context"
	"errors"
	"fmt"
)

const (
	firstNodeFile = `hostname: mgr1
swarm:
  init: {autolock: true}
`
	joiningNodeFile = `hostname: %s
swarm:
  join: {token_file: %s/manager.token, managers: ["192.168.0.1:2377"]}
`

	// The context points to mgr2, which stays up.
	addCredentials = "skep credentials demo --host 192.168.0.2 >>"

	swarmURL  = "https://192.168.0.1:2376/skep/swarm"
	curl      = "curl -K skep.curl " + swarmURL
	bareValue = " -H 'Accept: text/plain'"

	listNodes = `skep node ls --format '{{.Hostname}} {{.Status}} {{.ManagerStatus}}'`
	allReady  = `^(mgr\d Ready (Leader|Reachable)\n?){3}$`
	listTasks = `skep service ps hello -f desired-state=running --format '{{.Node}} {{.CurrentState}}'`

	// Requests are balanced in turn, so three of them reach all three replicas.
	visitSite    = `for i in 1 2 3; do curl -sS -m 2 http://192.168.0.2/ | grep hostname; done | sort -u`
	threeReplies = `^(hostname: \S+\n?){3}$`
)

// tour runs the demo's steps.
func tour(ctx context.Context, s *sandbox) error {
	t := &terminal{sandbox: s}
	t.save(".curlrc", "connect-timeout = 10\n") // a machine that is off does not refuse connections
	for i, step := range []struct {
		title string
		run   func(context.Context, *terminal)
	}{
		{"Boot three managers from node files, each in its own namespaces", bootManagers},
		{"Run a service with three replicas", runService},
		{"Kill mgr1 and its containers: the others replace its replica", killNode},
		{"Restart mgr1: its swarm state is encrypted until you unlock it", unlockNode},
		{"Rotate the workers' join token", rotateToken},
		{"Rotate the CA: every node gets a new certificate", rotateCA},
	} {
		t.print(fmt.Sprintf("\n== %d. %s", i+1, step.title))
		step.run(ctx, t)
	}
	return t.err
}

func bootManagers(ctx context.Context, t *terminal) {
	t.save("mgr1.yaml", firstNodeFile)
	t.run(ctx, "cat mgr1.yaml", "")
	// Its output is advice for a permanent swarm, so only the command is shown.
	t.print("$ " + addCredentials + "mgr1.yaml")
	t.await(ctx, addCredentials+"mgr1.yaml", "")
	t.run(ctx, "skep context curl demo >skep.curl", "^$")
	t.boot(ctx, t.sandbox.machines[0])
	t.await(ctx, curl, `"State":"leader"`)
	t.run(ctx, curl+"/unlock-key -o unlock.key", "^$")
	t.run(ctx, curl+"/tokens/manager"+bareValue+" >manager.token", "^$")
	for _, m := range t.sandbox.machines[1:] {
		t.save(m.name()+".yaml", fmt.Sprintf(joiningNodeFile, m.name(), t.sandbox.workDir()))
		t.await(ctx, addCredentials+m.name()+".yaml", "")
		t.boot(ctx, m)
	}
	t.watch(ctx, listNodes, allReady)
}

func runService(ctx context.Context, t *terminal) {
	t.run(ctx, "skep service create -d --name hello --replicas 3 -p 80:80 \\\n"+
		"    --hostname 'replica{{.Task.Slot}}-on-{{.Node.Hostname}}' skep/hello", `^\w+$`)
	t.watch(ctx, visitSite, threeReplies)
}

func killNode(ctx context.Context, t *terminal) {
	// A new manager votes only after it has caught up. Until both do, mgr1 is needed for a quorum.
	for _, m := range t.sandbox.machines {
		t.await(ctx, "curl -K skep.curl https://"+m.address()+":2376/metrics | grep ^skep_raft_voters", " 3$")
	}
	t.kill(t.sandbox.machines[0])
	t.watch(ctx, listNodes, `(?s)^mgr1 Down Unreachable.*Ready Leader`)
	t.await(ctx, listTasks, `^(mgr[23] Running.*\n?){3}$`)
	t.watch(ctx, visitSite, threeReplies)
}

func unlockNode(ctx context.Context, t *terminal) {
	t.boot(ctx, t.sandbox.machines[0])
	t.watch(ctx, curl, `^{"State":"locked"}$`)
	t.run(ctx, curl+"/unlock -d @unlock.key", `"WasLocked":true`)
	t.watch(ctx, listNodes, allReady)
}

func rotateToken(ctx context.Context, t *terminal) {
	before := t.watch(ctx, curl+"/tokens/worker", "SWMTKN-")
	after := t.run(ctx, curl+"/rotate/worker-token -X POST", "SWMTKN-")
	stored := t.await(ctx, curl+"/tokens/worker", "SWMTKN-")
	if replaced := stored == after && stored != before; t.err == nil && !replaced {
		t.err = errors.New("the join token was not replaced")
	}
}

func rotateCA(ctx context.Context, t *terminal) {
	const listIssuers = "skep node inspect mgr1 mgr2 mgr3 --format '{{json .Description.TLSInfo.CertIssuerPublicKey}}' | sort -u"
	const oneIssuer = `^"\S+"$`
	before := t.await(ctx, listIssuers, oneIssuer)
	t.run(ctx, curl+"/rotate/ca -X POST", `"InProgress":`)
	t.watch(ctx, curl+` | grep -o '"CARotation":[^}]*}'`, `"InProgress":false`)
	// A node that still reports the old issuer keeps the output from matching.
	t.await(ctx, listIssuers+" | sed 's|"+before+"|the old CA|'", oneIssuer)
	t.await(ctx, listNodes, allReady)
	t.await(ctx, visitSite, threeReplies)
}
