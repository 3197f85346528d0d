package startorder

import (
	"slices"
	"strings"

	"github.com/moby/moby/api/types/swarm"
	"gopkg.in/yaml.v3"

	"skep/store"
	"skep/store/labelspec"
	"skep/store/object"
)

// Compose's depends_on reaches a service as the label skep.after, but asks for less: it orders a first start and a
// release. A site that crashes has to come back although its worker is stopped. A label that the user has written
// holds every new task.

// hasNoTaskToRun reports whether a service, which may be nil, is switched off: it has no replicas, or is global and
// suits no node. Waiting for it would never end.
func hasNoTaskToRun(snap *store.Snapshot, svc *object.Service) bool {
	if svc == nil {
		return false
	}
	if !object.IsGlobal(svc.Spec.Mode) {
		job := svc.Spec.Mode.ReplicatedJob
		return object.ScaledToZero(&svc.Spec) || job != nil && job.TotalCompletions != nil && *job.TotalCompletions == 0
	}
	return !slices.ContainsFunc(slices.Collect(snap.Nodes.All()), object.NewPlacement(svc.Spec.TaskTemplate.Placement).Allows)
}

// onlyReplacesTasks reports whether the new tasks of svc are neither its first, nor those of a release that also
// changes the dependency other, which may be nil.
func onlyReplacesTasks(snap *store.Snapshot, svc, other *object.Service) bool {
	switch {
	case svc.JobStatus != nil: // each run of a job is a first start
		return false
	case hasRun(snap, svc):
		return true
	case !hasStarted(snap, svc):
		return false
	case other == nil:
		return true
	}
	last := snap.LastRelease(svc.Spec.Labels[stackLabel])
	if last == nil {
		return false // a client carries this stack's releases out, so any new container may belong to one
	}
	own, others := last.Step(svc.Spec.Name), last.Step(other.Spec.Name)
	if own == nil || others == nil || !own.Changes() || !others.Changes() {
		return true
	}
	// A release that has sent the service before its migration failed must not start it afterwards.
	isUnfinished := last.Outcome == object.Deploying || last.Outcome == object.Failed && own.Sent
	return !isUnfinished
}

// hasStarted reports whether a service has had its first start. The swarm keeps few ended tasks, or none, so a good
// release that brought the service counts too.
func hasStarted(snap *store.Snapshot, svc *object.Service) bool {
	for t := range snap.Tasks.By(store.ByService, svc.ID) {
		if !t.IsPreDeploy() && (t.RunningSince != 0 || t.Status.State == swarm.TaskStateFailed) {
			return true
		}
	}
	for r := range snap.Releases.By(store.ByStack, svc.Spec.Labels[stackLabel]) {
		step := r.Step(svc.Spec.Name)
		isOfThisService := step != nil && step.Spec != nil && step.Changes() && r.Ended.After(svc.CreatedAt)
		if isOfThisService && r.Outcome == object.Succeeded && !object.ScaledToZero(step.Spec) {
			return true
		}
	}
	return false
}

// isFromDependsOn reports whether an entry of a service's label skep.after stands for depends_on or links.
func isFromDependsOn(snap *store.Snapshot, svc *object.Service, name string) bool {
	stack := svc.Spec.Labels[stackLabel]
	if decided, ok := snap.StackDecisions.Get(stack); ok {
		names, isDecided := decided.DependsOn[svc.Spec.Name]
		if isWritten := isDecided && len(names) == 0; isWritten {
			return false
		}
		if slices.Contains(names, name) {
			return true
		}
	}
	// The deploy has stored no decision, or a rollback has brought an earlier label back. The kept file tells.
	var file yaml.Node
	if yaml.Unmarshal([]byte(snap.StackFile(stack)), &file) != nil || len(file.Content) == 0 {
		return false
	}
	service := valueOf(valueOf(file.Content[0], "services"), strings.TrimPrefix(svc.Spec.Name, stack+"_"))
	words := wordsIn(service)
	if isElsewhere := service == nil || words["extends"]; isElsewhere {
		return svc.Spec.Labels[labelspec.Compose] != "" && !wordsIn(&file)[labelspec.After]
	}
	return (words["depends_on"] || words["links"]) && words[name] && !words[labelspec.After]
}

// valueOf returns the value of a key in a mapping, or nil. n may be nil.
func valueOf(n *yaml.Node, key string) *yaml.Node {
	for i := 0; n != nil && i+1 < len(n.Content); i += 2 {
		if n.Content[i].Value == key {
			return n.Content[i+1]
		}
	}
	return nil
}

// wordsIn returns the keys and values below a node, with only the first part of LABEL=VALUE and SERVICE:ALIAS. It
// follows each alias once, so that no file can keep the leader busy.
func wordsIn(root *yaml.Node) map[string]bool {
	words, seen := map[string]bool{}, map[*yaml.Node]bool{}
	for queue := []*yaml.Node{root}; len(queue) > 0; queue = queue[1:] {
		n := queue[0]
		if n == nil || seen[n] {
			continue
		}
		seen[n] = true
		word, _, _ := strings.Cut(n.Value, "=")
		word, _, _ = strings.Cut(word, ":")
		words[word] = true
		queue = append(append(queue, n.Content...), n.Alias)
	}
	return words
}
