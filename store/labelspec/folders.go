package labelspec

import (
	"encoding/json"
	"fmt"
	"strings"
)

// A deploy turns each writable folder of a Compose project into a swarm volume. It records two facts about such
// volumes in labels: which services may write to a volume together, and which version of the folder's files each volume
// should have. This file parses those labels.

// Anybody in a list of [Partners] means that any task may write to the volume. A deploy sets it if the Compose file
// declares the volume as shared.
const Anybody = "*"

// Partners reads the label [SharedWith]. For each volume it returns the other services that may write
// to it, and the service's own name if several of its tasks may.
func Partners(labels map[string]string) (byVolume map[string][]string, _ error) {
	if value, ok := labels[SharedWith]; ok && json.Unmarshal([]byte(value), &byVolume) != nil {
		return nil, fmt.Errorf(`label %s is not of the form {"VOLUME":["SERVICE"]}`, SharedWith)
	}
	return byVolume, nil
}

// FolderVersions reads the label [Versions], and returns the version by the name of the volume.
func FolderVersions(labels map[string]string) (map[string]string, error) {
	items, err := List(labels[Versions])
	if err != nil {
		return nil, fmt.Errorf("label %s is %w", Versions, err)
	}
	versions := map[string]string{}
	for _, item := range items {
		volume, version, _ := strings.Cut(item, "=")
		if volume == "" || version == "" {
			return nil, fmt.Errorf("label %s has %.80q, not VOLUME=VERSION", Versions, item)
		}
		versions[volume] = version
	}
	return versions, nil
}
