package engine_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"reflect"
	"testing"

	"github.com/moby/moby/api/types/swarm"

	"skep/store/object/fieldtest"
)

const (
	commands  = "appliance/e2e/swarmtest/testdata/swarm/commands.txtar"
	addresses = "appliance/e2e/swarmtest/testdata/swarm/addresses.txtar"
)

// forms wants a request to reach what makes a node part of a swarm, whole; a script
// with real nodes, which says the word, shows what comes of it.
func forms(url, always, script, word string) outcome {
	return func(t *testing.T, f field) {
		t.Helper()
		m := newManager(t)
		_, _, _ = m.call(t, http.MethodPost, url, merged(t, always, f.set))
		b, err := json.Marshal(m.asked)
		if err != nil {
			t.Fatal(err)
		}
		if got, want := fieldtest.Values(t, b, f.path), fieldtest.Values(t, []byte(f.set), f.path); !reflect.DeepEqual(got, want) {
			t.Errorf("the node is to have %v, want %v", got, want)
		}
		shownIn(script, word)(t, f)
	}
}

const (
	autolock = "appliance/e2e/swarmtest/testdata/autolock.txtar"
	signing  = "creating a swarm with your own root certificate"
)

func TestFields_Swarm(t *testing.T) {
	const url, always = "/swarm/init", `{"ListenAddr":"0.0.0.0:2377","AdvertiseAddr":"127.0.0.1"}`
	takes := func(script, word string) outcome { return forms(url, always, script, word) }
	m := newManager(t)
	fields := []field{
		{"AdvertiseAddr", `{"AdvertiseAddr":"192.0.2.1"}`, takes(commands, "--advertise-addr")},
		{"AutoLockManagers", `{"AutoLockManagers":true}`, takes(autolock, "--autolock")},
		{"Availability", `{"Availability":"drain"}`, takes(commands, "--availability")},
		{"DataPathAddr", `{"DataPathAddr":"eth0"}`, takes(addresses, "--data-path-addr")},
		{"DataPathPort", `{"DataPathPort":7777}`, takes(addresses, "--data-path-port")},
		{"DefaultAddrPool", `{"DefaultAddrPool":["10.30.0.0/16"]}`, takes(addresses, "--default-addr-pool")},
		{"ForceNewCluster", `{"ForceNewCluster":true}`, takes("appliance/e2e/swarmtest/testdata/swarm/newcluster.txtar", "--force-new-cluster")},
		{"ListenAddr", `{"ListenAddr":"0.0.0.0:2399"}`, takes(addresses, "--listen-addr")},
		{"SubnetSize", `{"SubnetSize":26}`, takes(addresses, "--default-addr-pool-mask-length")},
	}
	for _, f := range specFields(takes, func(text string) outcome { return refused(m, url, always, text) }) {
		f.path, f.set = "Spec."+f.path, `{"Spec":`+f.set+`}`
		fields = append(fields, f)
	}
	everyField[swarm.InitRequest](t, "fieldsinit_test.go", append(fields,
		field{"Spec.CAConfig.SigningCACert", `{"Spec":{"CAConfig":{"SigningCACert":"x"}}}`, refused(m, url, always, signing)},
		field{"Spec.Name", `{"Spec":{"Name":"x"}}`, refused(m, url, always, `swarm spec must be named "default"`)}))
}

func TestFields_Join(t *testing.T) {
	takes := func(script, word string) outcome {
		return forms("/swarm/join", `{"RemoteAddrs":["127.0.0.1:2377"]}`, script, word)
	}
	everyField[swarm.JoinRequest](t, "fieldsinit_test.go", []field{
		{"AdvertiseAddr", `{"AdvertiseAddr":"192.0.2.1"}`, takes(commands, "--advertise-addr")},
		{"Availability", `{"Availability":"drain"}`, takes(commands, "--availability")},
		{"DataPathAddr", `{"DataPathAddr":"eth0"}`, takes(addresses, "--data-path-addr")},
		{"JoinToken", `{"JoinToken":"x"}`, takes("appliance/e2e/swarmtest/testdata/swarm/tokens.txtar", "--token")},
		{"ListenAddr", `{"ListenAddr":"0.0.0.0:2399"}`, takes(addresses, "--listen-addr")},
		{"RemoteAddrs", `{"RemoteAddrs":["192.0.2.1:2377"]}`, takes(commands, "10.77.0.11:2377")},
	})
}

// What a swarm's spec can say changes the swarm, too.
func TestFields_SwarmUpdate(t *testing.T) {
	m := initialised(t)
	update := func(t *testing.T, f field) (int, string) {
		t.Helper()
		var old swarm.Swarm
		m.ok(t, http.MethodGet, "/swarm", "", &old)
		status, _, answer := m.call(t, http.MethodPost, fmt.Sprintf("/swarm/update?version=%d", old.Version.Index), merged(t, `{"Name":"default"}`, f.set))
		return status, answer
	}
	changes := func(script, word string) outcome {
		return func(t *testing.T, f field) {
			t.Helper()
			if status, answer := update(t, f); status != http.StatusOK {
				t.Errorf("got %d %s", status, answer)
			}
			b, err := json.Marshal(m.store.Snapshot().Cluster().Spec)
			if err != nil {
				t.Fatal(err)
			}
			if got, want := fieldtest.Values(t, b, f.path), fieldtest.Values(t, []byte(f.set), f.path); !reflect.DeepEqual(got, want) {
				t.Errorf("the swarm has %v, want %v", got, want)
			}
			shownIn(script, word)(t, f)
		}
	}
	refuses := func(text string) outcome {
		return func(t *testing.T, f field) {
			t.Helper()
			status, answer := update(t, f)
			wantRefusal(t, status, answer, text)
		}
	}
	everyField[swarm.Spec](t, "fieldsinit_test.go", append(specFields(changes, refuses),
		field{"CAConfig.SigningCACert", `{"CAConfig":{"SigningCACert":"x"}}`, refuses("certificate")}, // a right one is TestUpdateSwarm_RotatesTheRoot's
		field{"Name", `{"Name":"x"}`, refuses("modification of cluster name is not allowed")}))
}

// specFields are those of the swarm's spec that mean the same for a new swarm and
// for one that there is.
func specFields(takes func(script, word string) outcome, refuses func(text string) outcome) []field {
	ca := func(set string) string { return `{"CAConfig":{"ExternalCAs":[{` + set + `}]}}` }
	const known = `"Protocol":"cfssl","URL":"https://ca"`
	const external = "appliance/manager/ca/external_test.go"
	return []field{
		{"CAConfig.ExternalCAs[].CACert", ca(known + `,"CACert":"x"`), takes(external, "CACert")},
		{"CAConfig.ExternalCAs[].Options", ca(known + `,"Options":{"a":"b"}`), refuses("options of an external CA are not supported")},
		{"CAConfig.ExternalCAs[].Protocol", ca(`"Protocol":"odd","URL":"https://ca"`), refuses("unrecognized external CA protocol")},
		{"CAConfig.ExternalCAs[].URL", ca(known), takes(external, "URL")},
		{"CAConfig.ExternalCAs[].URL", ca(`"Protocol":"cfssl","URL":"ftp://x"`), refuses(`external CA URL "ftp://x" is not a valid HTTPS URL`)},
		{"CAConfig.ForceRotate", `{"CAConfig":{"ForceRotate":1}}`, takes("admin/engine/swarmca_test.go", "ForceRotate")},
		{"CAConfig.NodeCertExpiry", `{"CAConfig":{"NodeCertExpiry":7200000000000}}`, takes(commands, "--cert-expiry")},
		{"CAConfig.NodeCertExpiry", `{"CAConfig":{"NodeCertExpiry":1}}`, refuses("minimum certificate expiry time is: 1h0m0s")},
		{"CAConfig.SigningCAKey", `{"CAConfig":{"SigningCAKey":"x"}}`, refuses("the signing CA cert must also be provided")},
		{"Dispatcher.HeartbeatPeriod", `{"Dispatcher":{"HeartbeatPeriod":3000000000}}`, takes(commands, "--dispatcher-heartbeat")},
		{"EncryptionConfig.AutoLockManagers", `{"EncryptionConfig":{"AutoLockManagers":true}}`, takes(autolock, "--autolock")},
		{"Labels", `{"Labels":{"a":"b"}}`, takes("admin/engine/swarm_test.go", "Labels")},
		{"Orchestration.TaskHistoryRetentionLimit", `{"Orchestration":{"TaskHistoryRetentionLimit":3}}`, takes(scenarios+"history.txtar", "history")},
		// Managers choose by themselves when to make a snapshot and how much of the log
		// to keep. What was asked for can be read again, as tools check that it can.
		{"Raft.*", `{"Raft":{"SnapshotInterval":5000,"KeepOldSnapshots":2,"LogEntriesForSlowFollowers":7,"ElectionTick":10,"HeartbeatTick":1}}`, takes(commands, "--snapshot-interval")},
		{"TaskDefaults.LogDriver.Name", `{"TaskDefaults":{"LogDriver":{"Name":"local"}}}`, takes("appliance/e2e/swarmtest/logdrivers_test.go", "TaskDefaults")},
		{"TaskDefaults.LogDriver.Options", `{"TaskDefaults":{"LogDriver":{"Options":{"a":"b"}}}}`, refuses("unknown log opt 'a'")},
	}
}
