package addresses

import (
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"skep/store"
	"skep/store/holders"
	"skep/store/object"
	"skep/store/storetest"
)

const address = "10.0.0.50"

func subnets(text string) []netip.Prefix { return []netip.Prefix{netip.MustParsePrefix(text)} }

// setting is a swarm with one address.
type setting struct {
	// nodes are words such as m1 or w1:drained:lost. Names with an m are managers.
	nodes              string
	holder, constraint string
	// proxy is the constraint of the proxy, if that is enabled.
	proxy string
}

func (s setting) write(t *testing.T, now time.Time) (*storetest.Local, map[string]sight) {
	t.Helper()
	local, seen := storetest.New(t), map[string]sight{}
	local.Write(t, func(tx *store.Tx) {
		a := &object.Address{ID: address, Holder: s.holder, Constraints: strings.Fields(s.constraint)}
		for word := range strings.FieldsSeq(s.nodes) {
			id, marks, _ := strings.Cut(word, ":")
			is := func(mark string) bool { return strings.Contains(marks, mark) }
			tx.Create(newNode(id, is, now))
			seen[id] = sight{reachable: !is("lost") && !is("silent"), lost: is("lost"), surveyed: !is("unasked"), subnets: subnets("10.0.0.0/24"), proxyFails: is("taken")}
			if is("elsewhere") {
				seen[id] = sight{reachable: true, surveyed: true, subnets: subnets("10.0.1.0/24")}
			}
			a.Candidates = append(a.Candidates, id)
		}
		tx.Create(&object.Cluster{ID: "swarm"})
		if err := tx.Require(object.CurrentFormat); err != nil {
			t.Fatal(err)
		}
		tx.Create(a)
		tx.Create(&object.Proxy{ID: object.ProxyID, Enabled: s.proxy != "", Constraints: strings.Fields(s.proxy)})
	})
	return local, seen
}

func newNode(id string, is func(string) bool, now time.Time) *object.Node {
	n := new(object.Node)
	n.ID, n.Description.Hostname = id, id
	n.Spec.Role, n.Spec.Availability = swarm.NodeRoleWorker, swarm.NodeAvailabilityActive
	n.Status.State = swarm.NodeStateReady
	if id[0] == 'm' {
		n.Spec.Role, n.ManagerStatus = swarm.NodeRoleManager, &swarm.ManagerStatus{}
	}
	switch {
	case is("drained"):
		n.Spec.Availability = swarm.NodeAvailabilityDrain
	case is("paused"):
		n.Spec.Availability = swarm.NodeAvailabilityPause
	case is("down"):
		n.Status.State = swarm.NodeStateDown
	case is("new"):
		n.StateSince = now.Add(-time.Second).UnixNano()
	}
	return n
}

func TestPlan_ChoosesTheHolder(t *testing.T) {
	for name, c := range map[string]struct {
		setting
		want string
	}{
		"a manager first":                  {setting{nodes: "a1 m1"}, "m1"},
		"the proxy before a manager":       {setting{nodes: "m1 w1", proxy: "node.role==worker"}, "w1"},
		"sites outlive the only manager":   {setting{nodes: "m1 w1", proxy: "node.id!=x"}, "w1"},
		"that manager does not take it":    {setting{nodes: "m1 w1", holder: "w1", proxy: "node.id!=x"}, "w1"},
		"nor lose it":                      {setting{nodes: "m1 w1", holder: "m1", proxy: "node.id!=x"}, "m1"},
		"one of three managers can fail":   {setting{nodes: "a1 m1 m2 m3", proxy: "node.id!=x"}, "m1"},
		"its port is taken":                {setting{nodes: "m1:taken m2:taken m3:taken w1", holder: "m1", proxy: "node.id!=x"}, "w1"},
		"all ports are taken":              {setting{nodes: "m1:taken m2:taken", holder: "m2", proxy: "node.id!=x"}, "m2"},
		"not before it has answered":       {setting{nodes: "m1:unasked w1", holder: "w1"}, "w1"},
		"constraints":                      {setting{nodes: "m1 w1", constraint: "node.role==worker"}, "w1"},
		"no node that may be dead":         {setting{nodes: "m1:silent m2"}, "m2"},
		"an active node before a paused":   {setting{nodes: "m1:paused m2"}, "m2"},
		"it does not move back":            {setting{nodes: "m1 m2", holder: "m2"}, "m2"},
		"a silent holder keeps it":         {setting{nodes: "m1:silent m2", holder: "m1"}, "m1"},
		"a paused holder keeps it":         {setting{nodes: "m1:paused m2", holder: "m1"}, "m1"},
		"a lost holder":                    {setting{nodes: "m1:lost m2:new", holder: "m1"}, "m2"},
		"a new leader has stored nodes":    {setting{nodes: "m1:lost:unasked m2:unasked", holder: "m1"}, "m2"},
		"a holder that is down":            {setting{nodes: "m1:down w1", holder: "m1"}, "w1"},
		"a drained node is better than no": {setting{nodes: "m1:lost m2:drained", holder: "m1"}, "m2"},
		"the only one stays":               {setting{nodes: "m1:lost m2:silent", holder: "m1"}, "m1"},
		"a drain":                          {setting{nodes: "m1:drained w1:new", holder: "m1"}, "w1"},
		"all are drained":                  {setting{nodes: "m1:drained w1:drained", holder: "w1"}, "w1"},
		"a manager is back":                {setting{nodes: "m1 w1", holder: "w1"}, "m1"},
		"a manager has just come back":     {setting{nodes: "m1:new w1", holder: "w1"}, "w1"},
		"the card is gone":                 {setting{nodes: "m1:elsewhere w1", holder: "m1"}, "w1"},
		"the holder was removed":           {setting{nodes: "m2", holder: "m1"}, "m2"},
		"no node meets the constraints":    {setting{nodes: "m1", holder: "m1", constraint: "node.labels.a==b"}, ""},
	} {
		now := time.Now()
		local, seen := c.write(t, now)
		got, epoch := c.holder, uint64(0)
		for _, a := range plan(local.Snapshot(), seen, now) {
			got, epoch = a.Holder, a.Epoch
		}
		if got != c.want || (epoch == 1) != (got != c.holder) {
			t.Errorf("%s: holder %q in epoch %d, want %q", name, got, epoch, c.want)
		}
	}
}

func TestStatus_NamesWhatTheUserHasNotChosen(t *testing.T) {
	for _, c := range []struct {
		setting
		lacks int
		want  string
	}{
		{setting{nodes: "m1 m2:down", holder: "m1"}, 0, ""},
		{setting{nodes: "m1:down", holder: "m1"}, 1, "no node holds it; m1 is down; no other node has a connected network interface in its subnet"},
		{setting{}, 1, "no node holds it; no node has a connected network interface in its subnet"},
		{setting{nodes: "m1:drained w1", holder: "w1"}, 1, "the node that holds it is a worker, so swarm commands sent to this address fail; m1 is drained"},
		{setting{nodes: "m1 w1", holder: "w1", constraint: "node.role==worker"}, 1, ""},
		{setting{nodes: "m1 w1", holder: "w1", proxy: "node.role==worker"}, 1, ""},
		{setting{nodes: "m1 w1:down", holder: "m1", proxy: "node.role==worker"}, 1, "the node that holds it does not run the proxy, so HTTP routes do not respond at this address; w1 is down"},
		{setting{nodes: "m1 w1", holder: "m1", proxy: "node.role==worker", constraint: "node.role==manager"}, 1, ""},
	} {
		local, _ := c.write(t, time.Now())
		a, _ := local.Snapshot().Addresses.Get(address)
		s := holders.StatusOf(local.Snapshot(), a)
		if got := strings.Join(slices.Concat(s.Problems, s.Reasons), "; "); got != c.want || len(s.Lacks) != c.lacks {
			t.Errorf("%+v: %+v", c.setting, s)
		}
	}
}

func TestCaveat_SaysWhenAnAddressCannotMove(t *testing.T) {
	for c, want := range map[setting]string{
		{nodes: "m1 w1", holder: "m1"}:                      "the floating IP cannot move if m1 fails",
		{nodes: "m1 m2", holder: "m1"}:                      "the floating IP cannot move if m1 fails",
		{nodes: "m1 w1", holder: "w1", proxy: "node.id!=x"}: "the swarm has fewer than three managers, so the floating IP is on a worker",
		{nodes: "m1 w1", holder: "m1", proxy: "node.id!=x"}: "the floating IP cannot move if m1 fails, because the swarm would have no leader; failover needs three managers; if it is only for HTTP routes",
		{nodes: "m1 m2 m3", holder: "m1"}:                   "",
		{nodes: "m1", holder: "m1"}:                         "",
	} {
		local, _ := c.write(t, time.Now())
		a, _ := local.Snapshot().Addresses.Get(address)
		if got := holders.Caveat(local.Snapshot(), a); !strings.HasPrefix(got, want) || (got == "") != (want == "") {
			t.Errorf("%+v: %q", c, got)
		}
	}
}
