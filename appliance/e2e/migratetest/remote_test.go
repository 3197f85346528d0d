package migratetest

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"skep/appliance/e2e/nodetest"
	"skep/appliance/e2e/nodetest/pagetest"
	"skep/exec/treesync/treetest"
)

func TestRemote_TheManualMovesAStackToOtherMachines(t *testing.T) {
	r := newRig(t, "mgr1", "wrk1")
	page := pagetest.Open(t, "migrate.md", r.outside, nodetest.Binary(t), r.Docker)
	for !strings.Contains(page.Left()[0], remoteSection) {
		page.Take("")
	}
	s := r.deployShop()
	s.write()
	s.verify(1)
	old := r.servers()
	tree := filepath.Join(r.run(old[1], "docker volume inspect -f {{.Mountpoint}} shop_log"), "tree")
	treetest.Make(t, tree)

	fresh := r.formElsewhere("new1", "new2")
	s.other.Store(fresh[1])
	r.run(r.manager, fmt.Sprintf("docker context create mgr1 --docker host=unix://%s/docker.sock", old[0].Dir))
	r.refused("skep migrate plan --from mgr1 --node mgr1=new1", "no Skep node is set to replace wrk1")
	r.refused("skep migrate move --from mgr1 --node mgr1=new1,wrk1=new2 shop", "docker context create wrk1")
	r.refused("skep migrate plan --from mgr1 --node mgr1=new1,wrk1=new2 --via wrk1=mgr1", "context mgr1 points to")
	// In place of ssh, a script runs what that would run on wrk1.
	must(t, os.WriteFile(filepath.Join(r.dir, "ssh"), []byte("#!/bin/sh\nexec docker -H unix://"+old[1].Dir+"/docker.sock system dial-stdio\n"), 0o700))
	r.run(r.manager, page.Take(remoteSection))
	page.Find(r.run(r.manager, page.Take("migrate plan")), `(volume: +shop_pg on wrk1, [\d.]+MB, to new2)`)
	prepare := page.Take("migrate prepare")
	r.run(r.manager, fmt.Sprintf(killInCopy, prepare, fresh[1].Dir))
	r.run(r.manager, prepare)

	move := page.Take("migrate move")
	s.tryObstacles(move, old[1], fresh[1])
	s.killAtEveryStep(move)
	r.use(fresh)
	s.verify(2)
	moved := filepath.Join(r.run(fresh[1], "skep volume inspect -f {{.Mountpoint}} shop_log"), "tree")
	treetest.Equal(t, tree, moved)
	r.refused("skep migrate back --from mgr1 --node mgr1=new2,wrk1=new1 shop", "have moved with --node mgr1=new1")
	must(t, os.Rename(moved, moved+"2"))

	s.killAtEveryStep(page.Take("migrate back"))
	r.use(old)
	s.verify(3)
	treetest.Equal(t, filepath.Join(r.run(old[1], "docker volume inspect -f {{.Mountpoint}} $(docker volume ls -q | grep shop_log.before-)"), "tree"), tree+"2")

	if strings.Contains(r.run(r.manager, move), "copying the image from Docker instead") {
		t.Error("the registry login was lost on the way")
	}
	r.use(fresh)
	s.verify(4)
	r.run(r.manager, page.Take("migrate finish"))
	for _, n := range old {
		r.run(n, "if (docker ps -a; docker images) | grep skep-migrate; then exit 1; fi")
	}
	if left := page.Left(); len(left) > 0 {
		t.Errorf("commands of the page were not typed: %q", left)
	}
}

// killInCopy kills a command while the database's files arrive on a machine.
const killInCopy = `%s & while kill -0 $! && [ ! -e %s/data/migrate/shop_pg/data/base ]; do sleep 0.01; done; kill -9 $! || :; wait`

// tryObstacles interrupts a move before its last copy, and has each side hold it up.
func (s *shop) tryObstacles(move string, from, to *nodetest.Node) {
	s.tb.Helper()
	s.killedAt(move, func(line string) bool { return strings.HasPrefix(line, "Waiting for Docker's") })
	s.run(from, "docker run -d --name shell --network none -v shop_pg:/mnt "+s.registry+"/agent:1 sleep 1d")
	s.refused(move, "Docker's container shell is using volume shop_pg")
	s.run(from, "docker rm -f shell")
	s.eventually(s.machines[0], `[ -z "$(docker ps -q -f name=shop_)" ]`)
	s.refused(move+" --via wrk1=unix://"+s.dir+"/none.sock --timeout 5s", "does not respond on wrk1")

	s.run(to, "skep volume create shop_pg")
	s.refused(move, "this node has a volume of that name already")
	s.run(to, "skep volume rm shop_pg")
}

// remoteSection is in the page's first command about other machines.
const remoteSection = "context create wrk1"

// formElsewhere makes a swarm of Skep on machines without Docker. Commands then run on its manager.
func (r *rig) formElsewhere(names ...string) (nodes []*nodetest.Node) {
	r.tb.Helper()
	for _, name := range names {
		n := r.addNode(name)
		n.Start(r.tb)
		nodes = append(nodes, n)
	}
	r.manager, r.all = nodes[0], append(r.all, nodes...)
	r.run(r.manager, "[ ! -e /run/docker.sock ]; mount -t tmpfs tmpfs /var/lib") // for the journal
	join := regexp.MustCompile(`skep swarm join --token .*`).FindString(r.run(r.manager, "skep swarm init"))
	for _, n := range nodes[1:] {
		r.run(n, join)
	}
	r.eventually(r.manager, fmt.Sprintf(`[ "$(skep node ls | grep -c Ready)" = %d ]`, len(nodes)))
	return nodes
}
