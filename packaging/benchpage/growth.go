package main

import (
	"errors"
	"fmt"
	"math"
	"strings"
)

const growthHead = "\n## Growth\n\n" +
	"These figures are from *one run* with three real managers and simulated workers. Each worker has its own address, certificate and connection. " +
	"The workers share the managers' cores, and leave out the few requests that a real worker makes outside its session.\n\n" +
	"The swarm starts with services of 1,000 tasks. A large service has one task for each node; its figures are means over 30,000 tasks. " +
	"After the leader is lost, the workers call the new leader directly, 1,000 at once and then 400 a second, with a real agent's timeouts, and report all their tasks. " +
	"Once all have a session, the run fails if the new leader has lost its lease or replaced a task. The last four rows are measured without nodes or a disk, as in the table above.\n\n" +
	"An exponent compares two neighbouring sizes. At 1, ten times the size costs ten times as much; at 0, the same. It differs by about 0.1 between runs.\n\n" +
	"| | 1,000 nodes, 10,000 tasks | 10,000 nodes, 100,000 tasks | 10,000 nodes, 1,000,000 tasks | exponents |\n|---|---|---|---|---|\n"

const changeHead = "\nThe heartbeats of 10,000 workers use more processor time than those of 1,000, which distorts the exponents above. " +
	"In the next table only the service grows: both sizes alternate in the swarm of 10,000 nodes and 100,000 tasks.\n\n" +
	"| | a service of 1,000 tasks | of 10,000 tasks | exponent |\n|---|---|---|---|\n"

// series is one value of a benchmark at sizes that grow tenfold.
type series struct {
	name        string
	sizes       []string // what stands before value in the name of each result
	value, unit string
	scale       float64
}

func swarmSeries() []series {
	swarms := []string{smallSwarm + " ", middleSwarm + " ", largeSwarm + " "}
	plans := []string{smallPlan + " ", middlePlan + " ", largePlan + " "}
	snapshots := []string{"Snapshot/tasks=10000 ", "Snapshot/tasks=100000 ", "Snapshot/tasks=1000000 "}
	return []series{
		{"a new service's one task reaches its agent", swarms, "one-task-s", "ms", 1e-3},
		{"100 tasks on a new overlay network run", swarms, "overlay-s", "s", 1},
		{"a large service's tasks reach all agents, p99", swarms, "each-p99-s", "s", 1},
		{"all of them are shown as running", swarms, "each-running-s", "s", 1},
		{"leader's processor time for that, less the heartbeats", swarms, "each-leader-s", "s", 1},
		{"one step of its rolling update", swarms, "update-step-s", "ms", 1e-3},
		{"its removal, until its tasks are gone", swarms, "each-remove-s", "s", 1},
		{"list the tasks of a service", swarms, "tasks-by-service-s", "ms", 1e-3},
		{"list them by a label", swarms, "tasks-by-label-s", "ms", 1e-3},
		{"list the tasks of a node", swarms, "tasks-by-node-s", "ms", 1e-3},
		{"list all services, with their running tasks", swarms, "services-s", "ms", 1e-3},
		{"scrape the leader", swarms, "scrape-s", "ms", 1e-3},
		{"search all nodes for a container's ID", swarms, "container-s", "ms", 1e-3},
		{"leader's memory", swarms, "MiB", "MiB", 1},
		{"leader's processor time for heartbeats", swarms, "idle-ms/s", "ms/s", 1},
		{"the workers' time for them", swarms, "workers-ms/s", "ms/s", 1},
		{"a manager joins", swarms, "join-s", "s", 1},
		{"leader lost, until the next write", swarms, "next-write-s", "s", 1},
		{"then, until all agents have a session", swarms, "sessions-s", "s", 1},
		{"the scheduler places all tasks", plans, "ns/op", "ms", 1e6},
		{"its limit: a bare loop copies them", plans, "copy-s", "ms", 1e-3},
		{"snapshot, save", snapshots, "save-s", "ms", 1e-3},
		{"snapshot, restore", snapshots, "restore-s", "ms", 1e-3},
	}
}

func (all runs) growth() (string, error) {
	bySwarm, errSwarm := all.rows(swarmSeries())
	services := []string{middleSwarm + " tenth-", middleSwarm + " each-"}
	byChange, errChange := all.rows([]series{
		{"its tasks reach their agents, p99", services, "p99-s", "s", 1},
		{"all of them are shown as running", services, "running-s", "s", 1},
		{"leader's processor time for that, less the heartbeats", services, "leader-s", "s", 1},
		{"its removal, until its tasks are gone", services, "remove-s", "s", 1},
	})
	return growthHead + bySwarm + changeHead + byChange, errors.Join(errSwarm, errChange)
}

func (all runs) rows(list []series) (string, error) {
	var table strings.Builder
	var errs []error
	for _, s := range list {
		row, err := s.row(all)
		errs = append(errs, err)
		table.WriteString(row)
	}
	return table.String(), errors.Join(errs...)
}

func (s series) row(all runs) (string, error) {
	cells := []string{s.name}
	var exponents []string
	var before float64
	for i, size := range s.sizes {
		values, err := all.of(size+s.value, "")
		if err != nil {
			return "", err
		}
		v := median(values) / s.scale
		if i > 0 {
			exponents = append(exponents, fmt.Sprintf("%.2f", math.Log10(v/before)))
		}
		cells, before = append(cells, number(v)+" "+s.unit), v
	}
	return tableRow(append(cells, strings.Join(exponents, ", "))...), nil
}
