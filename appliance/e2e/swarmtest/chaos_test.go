package swarmtest

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"skep/appliance/e2e/nodetest"
)

var (
	chaosRounds = flag.Int("chaos", 3, "the rounds of TestChaos")
	chaosSeed   = flag.Uint64("chaos-seed", 7, "chooses its faults")
	chaosHold   = flag.Bool("chaos-hold", false, "TestChaos looks at the services only after status has named nothing for 30 s")
)

const (
	// trusted is how long status may name nothing while a service does not work.
	trusted = 30 * time.Second
	// recovery is how long a swarm may need after a repair.
	recovery      = 3 * time.Minute
	chaosReplicas = 3
)

// TestChaos harms a swarm again and again. Status names each fault while it lasts, and nothing after
// the repair. Whenever it has named nothing for 30 s, every service has its tasks, and they answer
// from every node.
func TestChaos(t *testing.T) {
	t.Parallel()
	s := nodetest.NewSwarm(t, nodeBinary(t), dockerCLI(t))
	s.SmallDisks, s.DHCP = true, true
	s.Form(t, "m1", "m2", "m3", "w1")
	docker := s.Nodes()[0].CLI(t, s.Docker)
	docker.Run("network", "create", "-d", "overlay", "net")
	docker.Run("service", "create", "-d", "--name", "web", "--label", "skep.rebalance=false", // faults may leave all replicas on one node
		"--replicas", fmt.Sprint(chaosReplicas), "--network", "net", "-p", "8080:80", "skep/hello")
	docker.Run("service", "create", "-d", "--name", "each", "--mode", "global", "--network", "net", "-p", "8081:80", "skep/hello")
	c := &chaos{t: t, swarm: s, random: rand.New(rand.NewPCG(*chaosSeed, 0)), witness: s.Nodes()[0]}
	c.awaitWell(0)
	var deck []harm
	for round := range *chaosRounds {
		if len(deck) == 0 {
			deck = c.harms()
			c.random.Shuffle(len(deck), func(i, j int) { deck[i], deck[j] = deck[j], deck[i] })
		}
		h, victim := deck[0], s.Nodes()[c.random.IntN(len(s.Nodes()))]
		deck = deck[1:]
		managers := slices.DeleteFunc(s.Nodes()[:3], func(n *nodetest.Node) bool { return n == victim })
		c.witness = managers[c.random.IntN(len(managers))]
		t.Logf("%s: seed %d, round %d: %s, %s; %s is asked", time.Now().Format(time.TimeOnly), *chaosSeed, round+1, h.name, victim.Name, c.witness.Name)
		h.do(victim)
		if *chaosHold {
			c.awaitWell(trusted)
		} else {
			c.awaitWell(0)
		}
	}
}

type chaos struct {
	t      *testing.T
	swarm  *nodetest.Swarm
	random *rand.Rand
	// witness is the manager whose status is read.
	witness *nodetest.Node
}

// harm is a fault and its repair.
type harm struct {
	name string
	do   func(victim *nodetest.Node)
}

func (c *chaos) harms() []harm {
	t := c.t
	between := func(begin, end func(*nodetest.Node, testing.TB)) func(*nodetest.Node) {
		return func(n *nodetest.Node) {
			begin(n, t)
			c.awaitNamed(c.witness, n.Name)
			end(n, t)
		}
	}
	jump := func(sign time.Duration) func(*nodetest.Node) {
		return func(n *nodetest.Node) {
			by := sign * []time.Duration{10 * time.Minute, 48 * time.Hour, 100 * 24 * time.Hour}[c.random.IntN(3)]
			t.Logf("by %v", by)
			n.SetClock(t, by)
			c.awaitNamed(n, "clock") // with a clock that is far off, it cannot tell the others
			n.SetClock(t, 0)
		}
	}
	return []harm{
		{"power cut", between((*nodetest.Node).PowerOff, (*nodetest.Node).Launch)},
		{"kill", between((*nodetest.Node).Kill, (*nodetest.Node).Launch)},
		{"freeze", between((*nodetest.Node).Freeze, (*nodetest.Node).Thaw)},
		{"full disk", between((*nodetest.Node).Fill, (*nodetest.Node).Unfill)},
		{"partition", func(n *nodetest.Node) {
			c.swarm.Partition(t, []string{n.Name})
			c.awaitNamed(c.witness, n.Name)
			c.swarm.Heal(t)
		}},
		{"clock forward", jump(1)},
		{"clock back", jump(-1)},
		{"new address while it runs", c.move}, // which the node mends by itself
		{"start in any order", func(*nodetest.Node) { c.restartAll(func(*nodetest.Node) {}) }},
		{"start in any order with new addresses", func(*nodetest.Node) { c.restartAll(c.move) }},
	}
}

// move gives a machine an address that none has.
func (c *chaos) move(n *nodetest.Node) {
	for {
		addr := netip.AddrFrom4([4]byte{10, 77, 0, byte(11 + c.random.IntN(20))})
		if !slices.ContainsFunc(c.swarm.Nodes(), func(o *nodetest.Node) bool { return o.Addr == addr }) {
			n.Readdress(c.t, addr)
			return
		}
	}
}

// restartAll cuts the power of all machines, and starts them in any order.
func (c *chaos) restartAll(whileOff func(*nodetest.Node)) {
	nodes := c.swarm.Nodes()
	for _, n := range nodes {
		n.PowerOff(c.t)
		whileOff(n)
	}
	c.random.Shuffle(len(nodes), func(i, j int) { nodes[i], nodes[j] = nodes[j], nodes[i] })
	for i, n := range nodes {
		n.Launch(c.t)
		if i == 0 {
			c.awaitNamed(n, "")
		}
	}
}

// awaitNamed waits until the status at a node names a problem with a text.
func (c *chaos) awaitNamed(at *nodetest.Node, text string) {
	c.t.Helper()
	c.watch(at, "name the fault", func(problems string, _ time.Duration) bool { return problems != "" && strings.Contains(problems, text) })
}

// awaitWell waits until status has named nothing for hold, and the services work.
func (c *chaos) awaitWell(hold time.Duration) {
	c.t.Helper()
	c.watch(c.witness, "name nothing", func(problems string, quiet time.Duration) bool {
		return problems == "" && quiet >= hold && c.servicesWork() == nil
	})
}

// watch reads the status at a node until done accepts its problems, and how long there were none.
func (c *chaos) watch(at *nodetest.Node, what string, done func(problems string, quiet time.Duration) bool) {
	c.t.Helper()
	var problems string
	for began, named := time.Now(), time.Now(); time.Since(began) < recovery; time.Sleep(500 * time.Millisecond) {
		all, err := at.Problems()
		if problems = strings.Join(all, ""); err != nil || problems != "" {
			named = time.Now()
		}
		if err != nil {
			problems = err.Error()
			continue
		}
		quiet := time.Since(named)
		if quiet >= trusted {
			if err := c.servicesWork(); err != nil {
				c.t.Fatalf("the status of %s has named nothing for %v, but: %v", at.Name, quiet.Round(time.Second), err)
			}
		}
		if done(problems, quiet) {
			return
		}
	}
	c.t.Fatalf("the status of %s does not %s:\n%s", at.Name, what, problems)
}

// servicesWork returns an error unless the machines run all tasks and no more, and each reaches the
// services by their ports and by their names.
func (c *chaos) servicesWork() error {
	replicas := 0
	for _, n := range c.swarm.Nodes() {
		var containers []struct {
			ID     string
			Labels map[string]string
		}
		if err := ask(n, "/containers/json", &containers); err != nil {
			return fmt.Errorf("%s: %w", n.Name, err)
		}
		tasks := map[string][]string{}
		for _, task := range containers {
			service := task.Labels["com.docker.swarm.service.name"]
			tasks[service] = append(tasks[service], task.ID)
		}
		if replicas += len(tasks["web"]); len(tasks["each"]) != 1 {
			return fmt.Errorf("%s runs %d tasks of the global service", n.Name, len(tasks["each"]))
		}
		inside := n.Container(tasks["each"][0][:12])
		for url, client := range map[string]*http.Client{
			"http://127.0.0.1:8080/": n.Client(), "http://127.0.0.1:8081/": n.Client(), "http://web/": inside, "http://each/": inside,
		} {
			if err := allAnswer(client, url, len(c.swarm.Nodes())); err != nil {
				return fmt.Errorf("from %s: %w", n.Name, err)
			}
		}
	}
	if replicas != chaosReplicas {
		return fmt.Errorf("%d tasks of %d run", replicas, chaosReplicas)
	}
	return nil
}

// allAnswer sends as many requests as the balancer may have tasks to take turns with.
func allAnswer(client *http.Client, url string, tasks int) error {
	client.Timeout = 5 * time.Second
	for range tasks {
		resp, err := client.Get(url)
		if err != nil {
			return err
		}
		_ = resp.Body.Close()
		if resp.StatusCode != http.StatusOK {
			return fmt.Errorf("%s: %s", url, resp.Status)
		}
	}
	return nil
}
