package setuptest

import (
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"
)

// The scripts take the same steps as the command, with the same tests of the result.
const (
	siteScript = `
sum=$(sha256sum <skep)
ssh -C root@s1 "cat >/usr/bin/skep && chmod +x /usr/bin/skep && [ \"\$(sha256sum </usr/bin/skep)\" = '$sum' ]" <skep
ssh root@s1 'cat >/etc/systemd/system/skep.service && touch /etc/swarm.yaml && systemctl enable --now skep &&
	skep swarm init --advertise-addr eth1 >/dev/null && skep http enable --email ops@example.com && skep status' <skep.service
skep context create prod --docker host=ssh://root@s1
skep context use prod`

	lockScript = `
skep credentials prod --host $m1 >/dev/null
export DOCKER_CONTEXT=prod
skep swarm init --advertise-addr $m1 >/dev/null
token=$(skep swarm join-token -q manager)
for m in $m2 $m3; do skep --context prod -H tcp://$m:2376 swarm join --token $token $m1; done
skep network create -d overlay --internal test
skep service create -d --name test --mode global --network test --endpoint-mode dnsrr --stop-signal SIGKILL --stop-grace-period 0s skep/hello
for _ in $(seq 500); do skep service ls | grep -q 3/3 && skep network check test && break; done
skep service rm test
for _ in $(seq 500); do skep network rm test && break; done
skep swarm update --autolock
skep status`
)

// BenchmarkSetup reports the median of as many runs as -benchtime says, each on new machines.
func BenchmarkSetup(b *testing.B) {
	unit, err := filepath.Abs("../../../packaging/host/skep.service")
	must(b, err)
	site := func(r *rig, line string) time.Duration {
		n := r.server("s1")
		must(r.tb, os.Symlink(unit, r.laptop.Path("skep.service")))
		began := time.Now()
		r.run(line)
		r.deploySite(n)
		return time.Since(began)
	}
	lock := func(r *rig, line string) time.Duration {
		r.flashed("m1")
		r.flashed("m2")
		r.flashed("m3")
		began := time.Now()
		r.run(line, "SWMKEY-1-")
		return time.Since(began)
	}
	for _, c := range []struct {
		name            string
		measure         func(*rig, string) time.Duration
		command, script string
	}{
		{"site", site, "skep node add --name prod --email ops@example.com ssh://root@s1", siteScript},
		{"lock", lock, "skep node add --name prod --manager --autolock $m1 $m2 $m3", lockScript},
	} {
		b.Run(c.name, func(b *testing.B) {
			times := map[string][]time.Duration{}
			for b.Loop() {
				for metric, line := range map[string]string{"s-command": c.command, "s-script": c.script} {
					r := newRig(b)
					times[metric] = append(times[metric], c.measure(r, line))
					for _, n := range r.Nodes() {
						n.PowerOff(b)
					}
				}
			}
			for metric, all := range times {
				slices.Sort(all)
				b.ReportMetric(all[len(all)/2].Seconds(), metric)
			}
		})
	}
}
