// SPDX-License-Identifier: Apache-2.0

package migratetest

import (
	"fmt"
	"strings"
	"testing"
)

// An administrator's rules that name Docker's bridge, and so do not hold for Skep's containers.
const (
	clientsRule  = " DOCKER-USER ! -o docker_gwbridge -p tcp -m conntrack --ctorigdstport 8080 --ctdir ORIGINAL -j DROP"
	outboundRule = " DOCKER-USER ! -i docker_gwbridge -p tcp --dport 9000 -j DROP"
)

func TestOutcome_ADeadPortOnOneMachineEndsTheMove(t *testing.T) {
	r := newBootedRig(t, defaultRoute, "mgr1")
	r.deploySite()
	r.formSkep(initSkep)
	r.run(r.manager, "iptables -I"+clientsRule+"; iptables -I"+outboundRule)

	r.refused("skep migrate move --timeout 15s site",
		"answers:  traffic from site_worker to 10.77.0.11:9000", "answers:  the health check of site_web", "answers:  outbound traffic of site_web",
		"port 8080 of site_web, on mgr1: no answer", "traffic from site_worker to 10.77.0.11:9000, on mgr1: no answer", "It runs in Docker again")
	r.awaitSite("docker")
	r.run(r.manager, "iptables -D"+outboundRule)

	// Now the server writes when it starts, so the way back is the user's decision.
	r.run(r.manager, `docker service update -q --no-resolve-image --args "sh -c 'echo >>/pages/starts; exec httpd -f -h /pages'" site_web`)
	r.refused("skep migrate move --timeout 15s site",
		"port 8080 of site_web, on mgr1: no answer", "written to volume site_pages, so Skep has the newest data", "skep migrate back site")
	r.manager.AwaitNamed(t, "the migration of site is unfinished")
	r.refused("skep migrate move --unchecked nothing site", "expected a stack or service that is part of site")
	r.run(r.manager, "skep migrate move --unchecked site_web site")
	if status := r.run(r.manager, "skep status || :"); strings.Contains(status, "is unfinished") {
		t.Error("the move has ended, and its notice has not")
	}

	r.run(r.manager, "skep service update -q -d --env-add A=1 site_worker")
	r.run(r.manager, "skep service create -q -d --init --name cache --network site_default --mount src=cache,dst=/c "+r.image()+" sleep 1d")
	r.has(r.run(r.manager, "skep migrate back site"),
		"service site_worker moves back without the changes to its environment\n", "service cache stays in Skep with the data in cache")
	r.awaitSite("docker")
	r.run(r.manager, `[ "$(wc -l <$(docker volume inspect -f {{.Mountpoint}} site_pages)/starts)" = 3 ]`)
}

func TestOutcome_PlanAndFinishLookAtWhatIsThere(t *testing.T) {
	r := newBootedRig(t, defaultRoute, "mgr1")
	r.deploySite()
	create := "docker service create -q --init --no-resolve-image "
	r.run(r.manager, "docker network create -d overlay --attachable shared; mkdir files")
	r.run(r.manager, create+"--name app --network shared --mount src=rows,dst=/rows --mount type=bind,src=$PWD/files,dst=/files "+r.image()+" sleep 1d")
	r.run(r.manager, create+"--name idle --replicas 0 --mount src=old,dst=/old "+r.image()+" sleep 1d")
	r.run(r.manager, "for v in rows old; do echo 1 >$(docker volume inspect -f {{.Mountpoint}} $(docker volume create $v))/file; done")
	r.run(r.manager, "docker run -d --init --name proxy --network shared "+r.image()+" sleep 1d; docker pause $(docker ps -q -f name=^app)")
	r.refused("skep migrate plan", // without a swarm of Skep
		"idle is scaled to 0", "container proxy on mgr1 is not part of a service", "app:/files is the path", "--leave proxy", "is paused", "--start app")

	r.formSkep(initSkep)
	r.refused("skep migrate move app", "nothing was stopped", "--leave proxy", "--start app")
	r.run(r.manager, "docker unpause $(docker ps -q -f name=^app); skep migrate prepare --leave proxy")

	// The services are given up, and of their volumes Docker keeps one.
	r.run(r.manager, "docker service rm app idle; skep migrate move site")
	r.eventually(r.manager, "docker volume rm rows")
	r.has(r.run(r.manager, "skep migrate finish"), "the copy of volume rows is kept", "container proxy on mgr1")
	r.run(r.manager, fmt.Sprintf(`cd %s/data/migrate; [ "$(ls)" = rows ]; test -s rows/data/file`, r.manager.Dir))
}

func TestOutcome_AProgramThatEndsSoonAfterItsStartEndsTheMove(t *testing.T) {
	r := newBootedRig(t, defaultRoute, "mgr1")
	r.deploySite()
	// It tells the swarms apart by the ID of its node.
	r.run(r.manager, "docker service create -q --init --no-resolve-image --name picky --restart-delay 1s -e NODE={{.Node.ID}} "+
		r.image()+` sh -c "[ \$NODE = $(docker info -f {{.Swarm.NodeID}}) ] && exec sleep 1d; sleep 1; exit 3"`)
	r.formSkep(initSkep)
	r.refused("skep migrate move --timeout 10s picky", "service picky has 0 of 1 tasks running", "It runs in Docker again")
	r.run(r.manager, `[ -z "$(skep service ls -q)" ]; docker ps | grep picky`)
}

func TestOutcome_AJobsVolumeAndAPortInHostModeStayOnTheirMachine(t *testing.T) {
	r := newBootedRig(t, defaultRoute, "mgr1", "wrk1", "wrk2")
	r.deploySite()
	create, last := "docker service create -q --init --no-resolve-image -l com.docker.stack.namespace=shop ", r.machines[2]
	r.run(r.manager, create+"--name dump --mode replicated-job --constraint node.hostname==wrk2 --mount src=dumps,dst=/out "+r.image()+" sh -c 'echo 1 >>/out/runs'")
	r.run(r.manager, create+"--name front --constraint node.hostname==wrk2 -p mode=host,published=8090,target=80 "+r.image()+" sh -c 'echo hello >/page; httpd -f -h /'")
	r.run(r.manager, "docker service update -q --no-resolve-image --constraint-rm node.hostname==wrk2 front")
	r.awaitHello(last, 8090)
	r.formSkep(initSkep)

	const ranOnce = `[ "$(cat $(%s volume inspect -f {{.Mountpoint}} dumps)/runs)" = 1 ]`
	r.has(r.run(r.manager, "skep migrate move shop"), "service dump stays in Docker", "publishes a port only on wrk2", "answers:  port 8090 of front on wrk2")
	r.awaitHello(last, 8090)
	r.run(last, fmt.Sprintf(ranOnce, "skep"))
	r.run(r.manager, "skep migrate back shop")
	r.awaitHello(last, 8090)
	r.run(last, fmt.Sprintf(ranOnce, "docker"))
}
