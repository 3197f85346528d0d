package swarmapi

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/agext/levenshtein"
	"github.com/moby/moby/api/types/swarm"

	"skep/store/httpspec"
	"skep/store/labelspec"
	"skep/store/warning"
)

const prefix = labelspec.Prefix

// place is where a label belongs, as the end of a sentence that begins with the label.
type place string

const (
	onService   place = "belongs to the service, not to its containers: put it below deploy.labels in a stack file, or set it with --label"
	onContainer place = "belongs to the containers, not to the service: put it below labels in a stack file, or set it with --container-label"
	onNode      place = "belongs to a node: set it with 'docker node update --label-add'"
	onPayload   place = "belongs to a secret or a config"
	bySkep      place = "is set by Skep itself: remove it"
)

// known returns the labels with fixed names.
func known() map[string]place {
	all := map[string]place{
		labelspec.Maintenance: onNode, labelspec.Files: onContainer, labelspec.Rotate: onPayload,
		labelspec.Format: bySkep, labelspec.UnconfirmedImage: bySkep, labelspec.GenericResources: bySkep, labelspec.BuildStep: bySkep,
		labelspec.Former: bySkep, labelspec.SharedWith: onService, labelspec.Versions: onContainer, labelspec.JobInputs: onContainer,
		labelspec.FilesSum: onPayload, labelspec.FilesAsked: onPayload, labelspec.FailedDisk: bySkep, labelspec.FailedVolumes: bySkep,
		labelspec.LowDisk: bySkep, labelspec.MachineKey: bySkep, labelspec.IPv6Only: bySkep, labelspec.Unreached: bySkep,
		labelspec.UnlockKeys: bySkep, labelspec.HandsOn: bySkep, labelspec.FilesSize: onPayload,
	}
	for _, label := range []string{
		labelspec.PublishAddress, labelspec.PublicPorts, labelspec.Anywhere, labelspec.Shared, labelspec.Health, labelspec.Compose,
		labelspec.After, labelspec.AfterStarted, labelspec.PreDeploy, labelspec.PreDeployTimeout,
		labelspec.Rebalance, labelspec.IngressSource, labelspec.IngressIPv6,
		labelspec.Cron, labelspec.CronZone, labelspec.CronOverlap, labelspec.CronWindow,
	} {
		all[label] = onService
	}
	for key := range strings.FieldsSeq("host port path strip tls protocol allow auth redirect") {
		all[labelspec.HTTPPrefix+key] = onService
	}
	for _, label := range labelspec.ContainerLabels() {
		all[label] = onContainer
	}
	return all
}

// checkNames refuses the labels that have no meaning in a place, but for those that it had before.
func checkNames(here place, labels, before map[string]string) error {
	for _, label := range slices.Sorted(maps.Keys(labels)) {
		if _, had := before[label]; had || !strings.HasPrefix(strings.ToLower(label), prefix) {
			continue
		}
		if err := checkName(here, label); err != nil {
			return err
		}
	}
	return nil
}

func checkName(here place, label string) error {
	all := known()
	belongs, ok := all[label]
	switch {
	case httpspec.Ours(label): // routes have names, and package httproute checks them
		return nil
	case belongs == here, here == onService && label == labelspec.UnconfirmedImage: // the API replaces it
		return nil
	case strings.HasPrefix(label, labelspec.HomePrefix), strings.HasPrefix(label, labelspec.LeftBehindPrefix), strings.HasPrefix(label, labelspec.MissingPrefix):
		return fmt.Errorf("label %.80s is one that Skep sets on nodes: remove it", label)
	case ok:
		return fmt.Errorf("label %s %s", label, belongs)
	}
	switch near := nearest(strings.ToLower(label), all); all[near] {
	case "":
		return nil // it may be the user's own: see [LabelWarnings]
	case here:
		return fmt.Errorf("label %.80s is unknown: did you mean %s?", label, near)
	default:
		return fmt.Errorf("label %.80s is unknown: did you mean %s? That label %s", label, near, all[near])
	}
}

// nearest returns the label for users that is most like an unknown one, or "" if none is like it.
func nearest(label string, all map[string]place) (near string) {
	label = label[:min(len(label), 80)]
	least := min(3, max(1, (len(label)-len(prefix))/3)) + 1
	for _, name := range slices.Sorted(maps.Keys(all)) {
		d := levenshtein.Distance(label, name, nil)
		if d == 2 && sameLetters(label, name) { // two that are swapped
			d = 1
		}
		if d < least && all[name] != bySkep {
			near, least = name, d
		}
	}
	return near
}

func sameLetters(a, b string) bool {
	return slices.Equal(slices.Sorted(slices.Values([]byte(a))), slices.Sorted(slices.Values([]byte(b))))
}

// LabelWarnings names the labels of a spec that begin like Skep's own, and mean nothing to it, or more than their
// names suggest.
func LabelWarnings(spec swarm.ServiceSpec) (list warning.List) {
	all := known()
	for _, labels := range []map[string]string{spec.Labels, ContainerOf(spec).Labels} {
		for _, label := range slices.Sorted(maps.Keys(labels)) {
			if strings.HasPrefix(strings.ToLower(label), prefix) && all[label] == "" && !httpspec.Ours(label) {
				list = append(list, warning.Once(warning.UnknownLabel, spec.Name+" "+label,
					"service %s: label %.80q has no effect, but may have one in a later version: names that start with %s are reserved for Skep", spec.Name, label, prefix))
			}
		}
	}
	for _, route := range httpspec.SharingMaintenance(spec.Labels) {
		list = append(list, warning.Once(warning.SharedMaintenance, spec.Name+" "+route.Name,
			"service %s: the maintenance page also covers its route %s. To keep that route available, add the label %s=false",
			spec.Name, route.Name, route.Label("maintenance")))
	}
	return list
}
