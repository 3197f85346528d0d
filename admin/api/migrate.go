package api

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/mount"
)

// The routes by which skep migrate reaches a node and the Docker daemon on its machine.
const (
	// MigrateSurveyPath returns a [MigrateSurvey]. With the parameter "volume" it describes those volumes.
	// With "remote" it leaves Docker out, and with "firewall" it tries the machine's firewall.
	MigrateSurveyPath = "/skep/migrate/survey"
	// MigrateImagePath returns Docker's image of the parameter "image" as an archive without tags.
	MigrateImagePath = "/skep/migrate/image"
	// MigrateStepPath takes a [MigrateStep], and returns a [MigrateResult].
	MigrateStepPath = "/skep/migrate/step"
	// MigrateCopyPath takes a [MigrateStep] that copies from or to another machine. The reply is framed
	// like a container's output: the copier's stream as stdout, and then a [MigrateResult] as stderr.
	MigrateCopyPath = "/skep/migrate/copy"
	// MigrateFeedPath takes the other direction of the copy that has the parameter "feed".
	MigrateFeedPath = "/skep/migrate/feed"
	// MigrateProbePath takes a [MigrateProbe], and returns a [MigrateProbed].
	MigrateProbePath = "/skep/migrate/probe"
)

// MigrateHelper is the path of this program in a container of Docker, where it runs a [MigrateErrand].
const MigrateHelper = "/skep-migrate"

// MigrateErrand is Docker's half of a step, on a machine without a node. It is the helper's argument.
// The helper copies through stdin and stdout, and then writes a [MigrateResult] to stderr.
type MigrateErrand struct {
	MigrateStep
	// Dir is the directory of Docker's volume or swarm, and Kept that of the volume [KeptVolume].
	Dir, Kept string
}

// MigrateSurvey is what the two engines of a machine have.
type MigrateSurvey struct {
	// DockerNode is the ID of the machine in Docker's swarm. If it is empty, DockerError says why.
	DockerNode, DockerError string
	// Docker and Skep are the containers that run, or may yet start.
	Docker, Skep []SurveyedContainer
	Volumes      map[string]SurveyedVolume
	// Room is how many bytes the node's volumes may still take.
	Room int64
	// Copies are those that the node has made of Docker's volumes.
	Copies []SurveyedCopy
	// Firewall says how the machine's firewall blocks the node's containers, and how to open it.
	Firewall string
}

// SurveyedCopy is the copy of a volume of Docker's.
type SurveyedCopy struct {
	// Origin is the ID of the machine in Docker's swarm that it came from. It is empty if the copy's record has none.
	Name, Origin string
	// Placed is set if it has become a volume, so that only its records are left.
	Placed bool
}

// SurveyedContainer is a container of either engine.
type SurveyedContainer struct {
	// Service is empty for a plain container.
	Name, Service, ImageID string
	// Volumes has the name of the volume at each path.
	Volumes map[string]string
	// Networks has the names of its networks.
	Networks []string
	// Healthy is set if it has a health check, and passes that.
	Paused, Healthy bool
}

// SurveyedVolume is what a machine has under the name of a volume.
type SurveyedVolume struct {
	InDocker, InSkep bool
	// Plain is set if Docker's volume is a directory: it has the driver local and no options.
	Plain bool
	// Size is that of Docker's volume, and Copied that of the unfinished copy, in bytes.
	Size, Copied int64
}

// MigrateAction is what a [MigrateStep] does. Every action can be repeated.
type MigrateAction string

// The actions.
const (
	// MigratePull pulls an image.
	MigratePull MigrateAction = "pull"
	// MigrateCopyIn copies Docker's volume to a directory that no container can mount.
	MigrateCopyIn MigrateAction = "copy-in"
	// MigratePlace makes that copy the node's local volume. It never replaces data.
	MigratePlace MigrateAction = "place"
	// MigrateCopyOut copies the node's volume to a new volume of Docker, named by [KeptVolume].
	MigrateCopyOut MigrateAction = "copy-out"
	// MigrateSwap exchanges the data of that volume and of Docker's own.
	MigrateSwap MigrateAction = "swap"
	// MigrateDrop removes the node's local volume after the swap.
	MigrateDrop MigrateAction = "drop"
	// MigrateWritten reports whether the node's volume has changed since it was placed.
	MigrateWritten MigrateAction = "written"
	// MigrateReport replaces the moves that the node reports as unfinished.
	MigrateReport MigrateAction = "report"
	// MigrateDiscard removes the copy of one volume, or the records of one that was placed.
	MigrateDiscard MigrateAction = "discard"
	// MigrateValues has a helper read an unlock key, and write the secrets and logins, both as JSON.
	MigrateValues MigrateAction = "values"
)

// MigrateStep is a request to one node.
type MigrateStep struct {
	Action MigrateAction
	// DockerNode is the ID that the machine must have in Docker's swarm.
	DockerNode string
	// Remote says that this machine of Docker's is another one. The client then makes the checks there.
	Remote bool
	Volume string
	// Round names one move or return. Only its last copy can be placed or swapped.
	Round string
	// Last is set for the copy that is made after the containers have stopped.
	Last bool
	// Image is pulled with Login, which is encoded like the header X-Registry-Auth.
	Image, Login string
	Unfinished   []UnfinishedMove `json:",omitempty"`
}

// UnfinishedMove is a group that is on its way between the swarms, as skep status shows it.
type UnfinishedMove struct {
	// Group has the names of its stacks and services, and State says how far it has got.
	Group, State string
	// Newest is the engine that has its newest data.
	Newest string
	// Next is the command that goes on, and Back the one that returns, if that is another.
	// Both must run on the machine Host, which has the journal.
	Next, Back, Host string
}

// MigrateResult is the outcome of a step. The error is in the body, because the reply's header is
// sent before the work begins.
type MigrateResult struct {
	Error string
	// Size is that of the volume, and Sent the part of it that was copied, in bytes.
	Size, Sent int64
	Written    bool `json:",omitempty"`
}

// KeptVolume returns the name of Docker's volume that keeps the data which a return replaces.
func KeptVolume(name, round string) string { return name + ".before-" + round }

// ActiveContainers returns the containers that run, and those of tasks that are about to. One that is being
// removed has the state running until it has stopped.
func ActiveContainers(all []container.Summary) (list []SurveyedContainer) {
	for _, c := range all {
		service := c.Labels["com.docker.swarm.service.name"]
		stopped := slices.Contains([]container.ContainerState{container.StateExited, container.StateDead, container.StateRemoving}, c.State)
		if stopped || c.State == container.StateCreated && service == "" {
			continue
		}
		s := SurveyedContainer{Name: strings.TrimPrefix(strings.Join(c.Names, " "), "/"), Service: service, ImageID: c.ImageID, Volumes: map[string]string{}}
		// Older versions of Docker have the health only in the text.
		s.Paused, s.Healthy = c.State == container.StatePaused, strings.HasSuffix(c.Status, "(healthy)")
		if c.NetworkSettings != nil {
			s.Networks = slices.Sorted(maps.Keys(c.NetworkSettings.Networks))
		}
		for _, m := range c.Mounts {
			if m.Type == mount.TypeVolume {
				s.Volumes[m.Destination] = m.Name
			}
		}
		list = append(list, s)
	}
	return list
}

// CheckUnused fails if one of the containers of an engine has a volume.
func CheckUnused(engine string, list []SurveyedContainer, names ...string) error {
	for _, c := range list {
		for _, name := range c.Volumes {
			if slices.Contains(names, name) {
				return fmt.Errorf("%s's container %s is using volume %s: stop the container, and run this command again", engine, c.Name, name)
			}
		}
	}
	return nil
}
