package sitetest

import (
	"regexp"
	"strings"
)

// The guide's pages 3 to 5, whose reader works on a laptop.

// named takes the page's next command. The scheduler chooses other nodes than the page's example, so the
// given ones replace the node that the command names.
func (w *walk) named(part string, nodes ...string) string {
	w.tb.Helper()
	command := w.here.Replace(w.Take(part))
	if len(nodes) == 0 {
		return command
	}
	return regexp.MustCompile(`mgr\d`).ReplaceAllString(command, strings.Join(nodes, " "))
}

func (w *walk) onLaptop(part string, nodes ...string) string {
	w.tb.Helper()
	return w.Laptop(w.named(part, nodes...))
}

func (w *walk) awaitVersion(pattern string) {
	w.tb.Helper()
	w.awaitPage(w.floating, "https://"+w.site+"/", pattern)
}

func (w *walk) connectColleague() {
	w.manager = w.node("mgr1")
	w.onLaptop("credentials add")
	w.onLaptop("context import")
	w.onLaptop("context use")
	w.expect(`(?s)mgr1 +Ready.*mgr2 +Ready.*mgr3 +Ready`, w.onLaptop("node ls"))
}

func (w *walk) release() {
	const databaseTask = "service ps -q -f desired-state=running shop_db"
	before := w.skep(databaseTask)
	w.Save("compose.yaml", strings.Replace(w.stack, "shop:1", "shop:2", 1))
	w.expect(`update +service shop_web`, w.onLaptop("stack diff"))
	w.onLaptop("stack deploy")
	w.awaitVersion(`new visit \d`)
	w.expect(`\n2 .* uid 0 +succeeded +web`, w.onLaptop("stack history"))
	w.onLaptop("stack rollback")
	w.awaitVersion(` 200 visit \d`)
	w.expect("^"+before+"$", w.skep(databaseTask))
}

// deployFromCI runs the job of each forge. The first makes a release, and the second finds nothing to do.
func (w *walk) deployFromCI() {
	w.onLaptop("credentials add")
	secret := w.onLaptop("base64")
	w.Save("deploy.sh", w.File("deploy.sh"))
	w.Save("compose.yaml", strings.Replace(w.stack, "labels: {", "labels: {from: ci, ", 1))
	folder := strings.TrimSpace(w.Laptop("tar -ch ./skep | gzip -1 >skep.tar.gz; pwd"))
	variables := []string{"SKEP_URL=file://" + folder + "/skep.tar.gz", "SKEP_CONTEXT=" + secret, "GITHUB_SHA=5d1e07ac0123"}
	w.expect(`Release 4 of shop has succeeded`, w.Laptop(w.Find(w.File(".github/workflows/deploy.yml"), `run: (.*)`), variables...))
	w.expect(`No service changes`, w.Laptop(w.Find(w.File(".gitlab-ci.yml"), `script: (.*)`), variables...))
	w.expect(`\n4 .* 5d1e07ac +shop:1@\w+ +ci +succeeded +web`, w.skep("stack history shop"))
	w.awaitVersion(` 200 visit \d`)
}

func (w *walk) moveDatabase() {
	from := w.awaitCopy().Name
	w.expect(`shop_pg +`+from+` .* ready to fail over`, w.onLaptop("volume ls"))
	w.keepsVisits(func() {
		w.onLaptop("drain", from)
		w.await(`shop_pg +mgr[^`+strings.TrimPrefix(from, "mgr")+`]`, func() string { return w.skep("volume ls") })
	})
	w.onLaptop("active", from)
	w.keepsVisits(func() { w.expect("is on "+from, w.onLaptop("volume move", from)) })
}

func (w *walk) maintain() {
	w.keepsVisits(func() {
		home := w.awaitCopy()
		w.survivor(home)
		w.onLaptop("--label-add skep.maintenance", home.Name)
		w.await("^$", func() string { return home.CLI(w.tb, w.Docker).Run("ps", "-q") })
		home.PowerOff(w.tb)
		w.await(home.Name+" +Down", func() string {
			out, _ := w.manager.CLI(w.tb, w.binary).Try("node", "ls") // it fails during an election
			return out
		})
		w.switchOn(home)
		w.onLaptop("--label-rm skep.maintenance", home.Name)
	})
}

func (w *walk) replaceMachine() {
	lost := w.loseHome().Name
	w.expect("shop_pg has failed over from "+lost, w.onLaptop("skep status"))
	w.onLaptop("node demote", lost)
	w.onLaptop("node rm", lost)
	w.machine("mgr7")
	w.Laptop("skep node add --manager --open-firewall ssh://root@mgr7")
	w.awaitCopy()
}

// join adds new machines with the command that swarm join-token has printed.
func (w *walk) join(printed string, names ...string) {
	for _, name := range names {
		w.Shell(w.machine(name), w.Find(printed, `(skep swarm join .*)`))
	}
}

func (w *walk) restoreSwarm() {
	w.keepsVisits(func() {
		w.onLaptop("volume backup")
		w.onLaptop("backup now")
		for _, n := range w.members() {
			n.PowerOff(w.tb)
		}
		w.manager = w.machine("mgr4")
		w.next("skep restore")
		w.manager.AwaitNamed(w.tb, "volume shop_pg ")
		lost := w.manager.CLI(w.tb, w.binary).Run("node", "ls", "--format", "{{if not .Self}}{{.Hostname}}{{end}}")
		w.Shell(w.manager, w.named("node rm", strings.Fields(lost)...))
		w.join(w.next("join-token"), "mgr5", "mgr6")
		w.next("volume restore")
	})
}

func (w *walk) checkWithRestic() {
	variables := w.Take("offsite.env")
	for range 2 {
		w.expect("no errors were found", w.Laptop(variables+"; "+w.Take("check --read-data")))
	}
}

// lookAround uses the context from before the restore.
func (w *walk) lookAround() {
	w.await(`shop_web +replicated +2/2`, func() string { return w.skep("service ls") })
	w.Laptop("skep --context prod node add --open-firewall ssh://root@mgr4; skep --context prod node ls")
	w.expect(`shop_db +replicated +1/1`, w.onLaptop("skep status"))
	w.expect(`shop_db +1/1`, w.onLaptop("stats --services"))
	w.expect("ready to accept connections", w.onLaptop("stack logs"))
}
