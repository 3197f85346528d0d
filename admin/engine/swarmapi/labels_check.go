package swarmapi

import (
	"cmp"
	"fmt"
	"maps"
	"path"
	"slices"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/swarm"

	"skep/admin/engine/hostapi"
	"skep/exec/runspec"
	"skep/store/devicespec"
	"skep/store/errkind"
	"skep/store/labelspec"
	"skep/store/object"
)

// CheckLabels refuses a spec because of its labels. old is nil for a new service.
func CheckLabels(old *object.Service, spec swarm.ServiceSpec) error {
	old = cmp.Or(old, &object.Service{})
	err := cmp.Or(
		checkNames(onService, spec.Labels, old.Spec.Labels),
		checkNames(onContainer, ContainerOf(spec).Labels, ContainerOf(old.Spec).Labels),
		checkAddresses(old.Spec, spec),
		checkPublicPorts(old.Spec, spec),
		checkDataLists(old.Spec, spec),
		checkFolders(spec),
		hostapi.CheckTmpfs(mountsOf(spec), mountsOf(old.Spec)),
		checkHealth(old.Spec, spec),
		checkStarted(old.Spec, spec))
	if err == nil && LabelsApply(old, spec) {
		err = cmp.Or(checkWoken(old, spec), checkOptions(ContainerOf(spec)), checkDevices(&spec.TaskTemplate))
	}
	if err != nil {
		return errkind.Errorf(errdefs.ErrInvalidArgument, "%v", err)
	}
	return nil
}

func checkPublicPorts(was, spec swarm.ServiceSpec) error {
	if spec.Labels[labelspec.PublicPorts] == was.Labels[labelspec.PublicPorts] {
		return nil
	}
	_, err := labelspec.Public(spec.Labels)
	return err
}

func checkDataLists(was, spec swarm.ServiceSpec) error {
	for _, label := range []string{labelspec.Anywhere, labelspec.Shared} {
		value := spec.Labels[label]
		if _, err := labelspec.List(value); err != nil && value != was.Labels[label] {
			return fmt.Errorf("label %s is %w", label, err)
		}
	}
	return nil
}

func checkFolders(spec swarm.ServiceSpec) error {
	_, partnersErr := labelspec.Partners(spec.Labels)
	_, versionsErr := labelspec.FolderVersions(ContainerOf(spec).Labels)
	return cmp.Or(partnersErr, versionsErr)
}

func checkHealth(was, spec swarm.ServiceSpec) error {
	switch value := spec.Labels[labelspec.Health]; value {
	case was.Labels[labelspec.Health], "", labelspec.HealthEnforce, labelspec.HealthReport:
		return nil
	default:
		return fmt.Errorf("label %s: %.80q is neither %s nor %s", labelspec.Health, value, labelspec.HealthEnforce, labelspec.HealthReport)
	}
}

func checkStarted(was, spec swarm.ServiceSpec) error {
	value := spec.Labels[labelspec.AfterStarted]
	if value == was.Labels[labelspec.AfterStarted] {
		return nil
	}
	names, err := labelspec.List(value)
	if err != nil {
		return fmt.Errorf("label %s is %w", labelspec.AfterStarted, err)
	}
	after, _ := labelspec.List(spec.Labels[labelspec.After]) // package startorder refuses a wrong list
	for _, name := range names {
		if !slices.Contains(after, name) {
			return fmt.Errorf("label %s: %.80q is not in the label %s: list the service in both labels", labelspec.AfterStarted, name, labelspec.After)
		}
	}
	return nil
}

// ContainerOf returns the container of a spec, or an empty one.
func ContainerOf(spec swarm.ServiceSpec) *swarm.ContainerSpec {
	return cmp.Or(spec.TaskTemplate.ContainerSpec, &swarm.ContainerSpec{})
}

// mountsOf returns the mounts of a service, with those of its label for tmpfs.
func mountsOf(spec swarm.ServiceSpec) *container.HostConfig {
	c := ContainerOf(spec)
	h := &container.HostConfig{Mounts: c.Mounts}
	_ = labelspec.Apply(map[string]string{labelspec.Tmpfs: c.Labels[labelspec.Tmpfs]}, &container.Config{}, h) // checkOptions reports it
	return h
}

// checkOptions refuses what the engine of any node would refuse.
func checkOptions(c *swarm.ContainerSpec) error {
	options := labelspec.Options(c.Labels)
	for _, label := range slices.Sorted(maps.Keys(options)) {
		var h container.HostConfig
		if err := labelspec.Apply(map[string]string{label: options[label]}, &container.Config{}, &h); err != nil {
			return err
		}
		if err := runspec.Check(&h); err != nil {
			return fmt.Errorf("label %s: %w", label, err)
		}
		for _, m := range c.Mounts {
			if _, twice := h.Tmpfs[path.Clean(m.Target)]; twice {
				return fmt.Errorf("label %s: the service has another mount at %s", label, m.Target)
			}
		}
	}
	return nil
}

// checkDevices refuses a task that both shares and reserves a class of devices: it could share
// the card that another task has reserved.
func checkDevices(t *swarm.TaskSpec) error {
	shared := devicespec.Classes(object.SharedDevices(t))
	for _, kind := range object.ReservedDeviceKinds(t) {
		if slices.Contains(shared, devicespec.Class(kind)) {
			return fmt.Errorf("the service both reserves %.80s and requests shared access to such devices: the reservation already gives its tasks the devices, "+
				"so remove them from the labels %s and %s, or from gpus and devices in a Compose file", kind, labelspec.GPUs, labelspec.Devices)
		}
	}
	return nil
}

// checkAddresses refuses addresses that would have no effect.
func checkAddresses(was, spec swarm.ServiceSpec) error {
	same := was.Labels[labelspec.PublishAddress] == spec.Labels[labelspec.PublishAddress]
	bindings, err := labelspec.Bindings(spec.Labels)
	if err != nil && !same {
		return err
	}
	for _, b := range bindings {
		if why := useless(b, spec); why != "" && (!same || useless(b, was) == "") {
			return fmt.Errorf("label %s: %s %s", labelspec.PublishAddress, b, why)
		}
	}
	return nil
}

// useless returns why a service can't have a binding, or "".
func useless(b labelspec.Binding, spec swarm.ServiceSpec) string {
	ports := object.PortsOf(spec.EndpointSpec)
	i := slices.IndexFunc(ports, b.Of)
	switch {
	case i < 0:
		return "names a port that the service does not publish: use the published port number, with /udp for UDP"
	case b.Address.Is6() && !object.InMesh(ports[i]):
		return "names a port in host mode, which is not reachable over IPv6: publish it in ingress mode"
	case onHostNetwork(spec):
		return "has no effect on the host network, where the application chooses the addresses it listens on"
	}
	return ""
}
