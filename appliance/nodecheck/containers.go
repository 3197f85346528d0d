package nodecheck

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"skep/admin/api"
	"skep/admin/problems"
	"skep/exec/containers"
	"skep/exec/containers/crashes"
	"skep/exec/dockerpath"
	"skep/exec/tasks"
)

const timeLayout = "Jan 2 15:04 UTC"

// Failing reports the containers and services that keep crashing, or have lost processes to their memory limit.
func Failing(failing []containers.Failing) (all []problems.Problem) {
	for _, c := range failing {
		crashesToo := c.Killed && slices.ContainsFunc(failing, func(o containers.Failing) bool {
			return !o.Killed && o.Name == c.Name && (o.Service == "") == (c.Service == "") && o.Spec == c.Spec
		})
		if !crashesToo {
			all = append(all, failure(c))
		}
	}
	return all
}

func failure(c containers.Failing) problems.Problem {
	last, name := c.At.UTC().Format(timeLayout), api.ShellWord(c.Name)
	detail := fmt.Sprintf("last crash on %s: %s", last, c.Cause)
	if c.Killed {
		detail = fmt.Sprintf("last OOM kill on %s, with a limit of %s", last, problems.Size(uint64(c.Limit)))
	}
	if c.GaveUp {
		detail += "; its restart policy has given up"
	} else {
		detail += "; unless it happens again, this warning clears on " + c.At.Add(c.Quiet).UTC().Format(timeLayout)
	}
	var p problems.Problem
	switch {
	case c.Service != "" && c.Killed:
		p = problems.New(problems.ServiceOOMKilled, c.Name).WithHint(fmt.Sprintf("skep stats --no-stream %[1]s  # to raise the limit: skep service update --limit-memory SIZE %[1]s", name))
	case c.Service != "":
		p = problems.New(problems.ServiceCrashes, c.Name).WithHint("skep service logs --since 24h " + name)
	case c.Killed:
		p = problems.New(problems.ContainerOOMKilled, c.Name).WithHint(fmt.Sprintf("skep stats --no-stream %[1]s  # to raise the limit: skep update --memory SIZE --memory-swap SIZE %[1]s", name))
	default:
		p = problems.New(problems.ContainerCrashes, c.Name).WithHint("skep logs --tail 50 " + name)
	}
	p.Elsewhere = c.Elsewhere
	return p.WithPart(c.Spec).WithSince(c.Since).WithDetails(detail)
}

// KilledWhileWriting reports the services of which a task had no time to finish its writes.
func KilledWhileWriting(killed []crashes.Series) (all []problems.Problem) {
	for _, k := range killed {
		all = append(all, problems.New(problems.KilledWhileWriting, k.Name).WithSince(k.Since).
			WithDetails(
				fmt.Sprintf("that was on %s, %s after its stop signal; this warning clears on %s", k.At.UTC().Format(timeLayout), k.Cause, k.At.Add(k.Quiet).UTC().Format(timeLayout)),
				"check its data; then make sure that its first process handles the stop signal, or raise its stop_grace_period").
			WithHint("skep service logs --since 24h "+api.ShellWord(k.Name)))
	}
	return all
}

// OutOfMemory reports when containers last lost a process because the machine's memory ran out, by their names.
func OutOfMemory(killed map[string]time.Time) []problems.Problem {
	const mostNames = 10
	if len(killed) == 0 {
		return nil
	}
	names := slices.SortedFunc(maps.Keys(killed), func(a, b string) int { return cmp.Or(killed[b].Compare(killed[a]), cmp.Compare(a, b)) })
	list := strings.Join(names[:min(len(names), mostNames)], ", ")
	if len(names) > mostNames {
		list += fmt.Sprintf(" and %d more", len(names)-mostNames)
	}
	return []problems.Problem{problems.New(problems.OutOfMemory, "", list).
		WithDetails("the last time was at " + killed[names[0]].UTC().Format("15:04 UTC") + "; the containers that lost processes are not necessarily the ones that use the most memory").
		WithHint("skep stats --no-stream  # on this node; then set a memory limit on the containers that grow, or add memory")}
}

// UnsentLogs reports the receiver that a container's log does not reach and why, by the container's name.
func UnsentLogs(unsent map[string]error) (all []problems.Problem) {
	for _, container := range slices.Sorted(maps.Keys(unsent)) {
		all = append(all, problems.New(problems.LogUnsent, container, unsent[container]))
	}
	return all
}

// DockerMounts reports the containers and services that mount Docker's data directory in vain. They are typically
// monitoring tools, which then silently see an empty folder, or the stale files of a stopped Docker.
func DockerMounts(misleading []containers.DockerMount) (all []problems.Problem) {
	var mounts []containers.DockerMount
	for _, m := range misleading {
		if m.Service != "" {
			m.Container = "" // report the service once, and not each of its tasks
		}
		mounts = append(mounts, m)
	}
	slices.SortFunc(mounts, func(a, b containers.DockerMount) int {
		return cmp.Or(cmp.Compare(a.Service, b.Service), cmp.Compare(a.Container, b.Container), cmp.Compare(a.Path, b.Path))
	})
	for _, m := range slices.Compact(mounts) {
		p := problems.New(problems.ContainerDockerPath, m.Container, m.Path).WithHint("skep inspect --format '{{json .Mounts}}' " + m.Container)
		if m.Service != "" {
			p = problems.New(problems.ServiceDockerPath, m.Service, m.Path).WithHint("skep service inspect --pretty " + m.Service)
		}
		all = append(all, p.WithPart(m.Path).WithDetails("Docker does not run here, so the directory is empty or out of date", dockerpath.Advice(m.Path)))
	}
	return all
}

// Fallbacks reports the services that are not pinned, and whose task runs an earlier pull of its tag.
func Fallbacks(services []tasks.Fallback) (all []problems.Problem) {
	for _, s := range services {
		all = append(all, problems.New(problems.ImageFallback, s.Service).
			WithDetails(s.Cause, "once the registry responds, run on a manager: skep service update --force --with-registry-auth "+s.Service))
	}
	return all
}
