package migratetest

import (
	"strings"
	"testing"

	"skep/appliance/e2e/nodetest"
	"skep/appliance/e2e/nodetest/pagetest"
)

func TestWalk_TheManualMovesAStackAndLosesNoRow(t *testing.T) {
	r := newRig(t, "mgr1", "wrk1", "wrk2")
	page := pagetest.Open(t, "migrate.md", r.outside, nodetest.Binary(t), r.Docker)
	s := r.deployShop()
	s.write()
	s.verify(1)

	page.Find(r.run(r.manager, page.Take("migrate plan")), `(volume: +shop_pg on wrk1)`)
	r.run(r.manager, "docker context create old --docker host=unix:///run/docker.sock; skep migrate plan --from old")
	r.formSkep(page.Take("swarm init"))
	s.tryMistakes()
	s.killAtEveryStep(page.Take("migrate prepare"))

	move := page.Take("migrate move")
	r.killedAt(move, func(line string) bool { return strings.HasPrefix(line, "Copying the last") })
	r.refused("skep migrate finish", "finish it first by running: skep migrate move shop")
	r.has(r.run(r.manager, "skep status || :"), "the migration of shop is unfinished", "Docker has the newest data", "on mgr1: skep migrate move shop")
	r.run(r.manager, "skep migrate back shop") // Skep has not run it yet
	s.verify(2)

	s.killAtEveryStep(move)
	s.verify(3)
	if out, err := s.psql(t.Context(), r.manager, 5432, "SELECT 1"); err != nil {
		t.Errorf("Skep's routing mesh does not work beside Docker: %s", out)
	}
	r.run(r.manager, "if grep -e "+password+" -e Service.ID /var/lib/skep-migrate/journal.json; then exit 1; fi")

	s.killAtEveryStep(page.Take("migrate back"))
	s.verify(4)
	r.run(r.machines[1], `test -s "$(docker volume inspect -f '{{.Mountpoint}}' $(docker volume ls -q | grep shop_pg.before-))/PG_VERSION"`)

	again := r.run(r.manager, page.Take("migrate move"))
	if strings.Contains(again, "copying the image from Docker instead") {
		t.Error("the registry login was lost on the way")
	}
	s.verify(5)

	r.run(r.manager, page.Take("export")+"; "+page.Take("stack deploy"))
	r.eventually(r.manager, "skep service ps shop_report | grep -q Complete")
	r.run(r.manager, "skep service update -q --force shop_db; skep volume ls; skep status || :")
	s.verify(5)
	r.run(r.manager, page.Take("migrate finish"))
	if left := page.Left(); !strings.Contains(left[0], remoteSection) {
		t.Errorf("commands of the page were not typed: %q", left)
	}
}

// tryMistakes makes mistakes, none of which may stop the stack.
func (s *shop) tryMistakes() {
	s.tb.Helper()
	s.refused("skep migrate move shop_db", "run 'skep migrate move shop'")
	s.refused("skep migrate move nothing", "no stack or service nothing")
	s.refused("skep migrate move --volume shop_pg=wrk2 shop", "the volume is in use on wrk1")
	s.refused("skep migrate plan --from unix:///run/skep.sock", "is not Docker")
	s.refused("skep migrate finish", "services left in Docker")

	s.run(s.machines[1], "skep volume create shop_pg")
	s.refused("skep migrate move shop", "Skep has a volume shop_pg on wrk1 already")
	s.run(s.machines[1], "skep volume rm shop_pg")

	s.run(s.manager, "skep secret create large settings")
	s.refused("skep migrate move shop", "is not a copy of Docker's")
	s.run(s.manager, "skep secret rm large; docker service inspect -f '{{.ID}}' shop_db shop_agent")
}

// killAtEveryStep runs a command again and again, and kills it at the first step that it has not
// been killed at. After each run, no service may have containers on both sides. With -short the
// command runs once, to its end.
func (s *shop) killAtEveryStep(line string) {
	s.tb.Helper()
	seen := map[string]bool{}
	isNew := func(step string) bool {
		known := testing.Short() || seen[step] || strings.HasPrefix(step, " ")
		seen[step] = true
		return !known
	}
	for s.killedAt(line, isNew) {
		s.checkOneSide()
	}
	s.checkOneSide()
}

func (s *shop) checkOneSide() {
	s.tb.Helper()
	var all string
	for _, n := range s.all {
		out, err := s.try(n, `for c in docker skep; do [ ! -e /run/$c.sock ] || $c ps --format "$c {{.Names}}"; done`)
		must(s.tb, err)
		all += out + "\n"
	}
	if strings.Contains(all, "docker shop_") && strings.Contains(all, "skep shop_") {
		s.tb.Fatalf("both sides run the stack:\n%s", all)
	}
}
