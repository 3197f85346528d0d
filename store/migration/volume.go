package migration

import (
	"encoding/json"
	"maps"

	"skep/store/object"
)

// volumeLabel holds a [loweredVolume] as JSON. Version 1.2.0 keeps the labels of a volume, and ignores this one.
const volumeLabel = "io.skep.protection"

// loweredVolume has what level 6 cannot store in the fields of a volume.
type loweredVolume struct {
	object.VolumeDefaults
	// SameDisk is the ID of the last backup if that is on the volume's own disk. A leader of 1.2.0 may have made another since.
	SameDisk string `json:",omitzero"`
	// Stopped is the field of the volume.
	Stopped int64 `json:",omitzero"`
	// AddedCopies is set if the option copies is there only for 1.2.0, which cannot read every or failover without it.
	AddedCopies bool `json:",omitzero"`
}

func lowerVolume(v *object.Volume) *object.Volume {
	_, hasCopies := v.Options["copies"]
	extra := loweredVolume{VolumeDefaults: v.Defaults, Stopped: v.Stopped, AddedCopies: object.ImpliesCopies(v.Options) && !hasCopies}
	if last := v.Backup.Last; last != nil && last.SameDisk {
		extra.SameDisk = last.ID
	}
	if extra == (loweredVolume{}) {
		return v
	}
	v = object.Copy(v)
	v.Defaults = object.VolumeDefaults{}
	v.Stopped = 0
	if extra.SameDisk != "" {
		v.Backup.Last.SameDisk = false
	}
	if extra.AddedCopies {
		v.Options["copies"] = "2"
	}
	text, _ := json.Marshal(extra) // it has only plain values
	v.Labels = maps.Collect(maps.All(v.Labels))
	v.Labels[volumeLabel] = string(text)
	return v
}

func raiseVolume(v *object.Volume) {
	text, isLowered := v.Labels[volumeLabel]
	var extra loweredVolume
	if !isLowered || v.Defaults != (object.VolumeDefaults{}) || json.Unmarshal([]byte(text), &extra) != nil {
		return
	}
	delete(v.Labels, volumeLabel)
	if len(v.Labels) == 0 {
		v.Labels = nil
	}
	v.Defaults = extra.VolumeDefaults
	v.Stopped = extra.Stopped
	if last := v.Backup.Last; last != nil && extra.SameDisk != "" {
		last.SameDisk = last.ID == extra.SameDisk
	}
	// Another number is one that a user has set through a manager of 1.2.0.
	if extra.AddedCopies && v.Options["copies"] == "2" {
		delete(v.Options, "copies")
	}
}
