package volumes

import (
	"maps"
	"slices"
	"strings"

	"skep/store"
	"skep/store/object"
)

// Most users set no option, and their data must be safe all the same. An option therefore comes from the first of these:
//
//  1. The volume's own options, which stay as the user wrote them.
//  2. The swarm's default options. The leader copies them into each record, so that a record can be read by itself.
//  3. The built-in defaults, which include one standby copy: see [Protection.DefaultCopy].
//
// A service with a volume for each slot replicates its data by itself, so such a volume gets neither the swarm's
// options nor that copy.

// SwarmDefaults returns the swarm's default options.
func SwarmDefaults(s *store.Snapshot) map[string]string {
	if c := s.Cluster(); c != nil {
		return c.VolumeDefaults
	}
	return nil
}

// CheckDefaults refuses options that cannot be the swarm's defaults.
func CheckDefaults(options map[string]string) error {
	for _, key := range append(CommandKeys(), "shared") {
		if _, ok := options[key]; ok {
			return invalid("option %q depends on the program that uses a volume, so it cannot be a default: set it with 'skep volume update'", key)
		}
	}
	_, err := ParseOptions(options)
	return err
}

// Effective returns the options that apply to a volume: its own, and the inherited ones that do not contradict them.
// The caller must not change the result.
func Effective(v *object.Volume) map[string]string { return over(v.Inherited, v.Options) }

func over(defaults, own map[string]string) map[string]string {
	if len(defaults) == 0 {
		return own
	}
	all := maps.Clone(defaults)
	if object.ImpliesCopies(own) && saysOneCopy(defaults) {
		delete(all, "copies")
	}
	maps.Copy(all, own)
	// What a default needs may be turned off by the volume, as failover is by copies: 1.
	for key := range defaults {
		if _, isOwn := own[key]; !isOwn && lackingBase(all, key) != "" {
			delete(all, key)
		}
	}
	return all
}

// ApplyDefaults changes v, a copy of a record, so that it has the defaults that apply to it now.
func (u *Usage) ApplyDefaults(v *object.Volume) {
	// A volume without users keeps its mark: it may be that of a slot which is scaled away.
	if users := u.Users(v); len(users) > 0 {
		v.Defaults.PerSlot = slices.ContainsFunc(users, func(user User) bool { return user.Slot != 0 && !isSingleAnonymous(user.Service, v.Name) })
	}
	before := Effective(v)
	v.Inherited = nil
	if defaults := SwarmDefaults(u.snap); len(defaults) > 0 && !v.Defaults.PerSlot {
		v.Inherited = maps.Clone(defaults)
	}
	now := Effective(v)
	if before["schedule"] != now["schedule"] || before["zone"] != now["zone"] {
		v.Backup.Since = 0
	}
	// The API has resolved a volume's own target. The default is the full name of a secret.
	followsDefault := v.Options["backup"] == "" && (before["backup"] != "" || now["backup"] != "")
	if followsDefault && v.Target != now["backup"] {
		v.Target = now["backup"]
		v.Backup = object.BackupStatus{Asked: v.Backup.Asked, Answered: v.Backup.Asked}
	}
}

// isSingleAnonymous reports whether a volume replaces an anonymous one of a service with one task. Its name has the
// slot only in case the service is scaled up.
func isSingleAnonymous(svc *object.Service, volume string) bool {
	return object.HasOneTask(&svc.Spec) && strings.HasPrefix(volume, svc.Spec.Name+"_anon") && strings.HasSuffix(volume, ".1")
}

// takesDefaultCopy reports whether the built-in default decides how many copies v has.
func takesDefaultCopy(v *object.Volume) bool {
	_, isDecided := Effective(v)["copies"]
	return v.Defaults.New && !v.Defaults.PerSlot && !isDecided
}

// needsDefaultCopy is takesDefaultCopy for a volume that has data.
func needsDefaultCopy(v *object.Volume) bool { return v.Defaults.DataSince != 0 && takesDefaultCopy(v) }

// AsksForCopies reports whether a volume's own options give it standby copies.
func AsksForCopies(v *object.Volume) bool { return ownOptions(v).Copies > 1 }

// CheckOptions refuses the options of an edit if they do not fit together, or need one that neither they nor the swarm's
// defaults have. It allows unchanged options, because the defaults that they relied on may have been removed since.
func (e *Edit) CheckOptions(s *store.Snapshot) error {
	if e.Old != nil && maps.Equal(without(e.Old.Options, "shared"), without(e.New.Options, "shared")) {
		return nil
	}
	own := e.New.Options
	defaults := without(SwarmDefaults(s), "max_loss") // it yields to a longer interval
	if e.New.Defaults.PerSlot {
		defaults = nil
	}
	_, err := ParseOptions(over(defaults, own))
	if _, aloneErr := ParseOptions(own); err == nil || aloneErr == nil {
		return nil // a default never causes a refusal
	}
	return invalid("volume %s: %v", e.New.Name, err)
}

func without(options map[string]string, key string) map[string]string {
	options = maps.Clone(options)
	delete(options, key)
	return options
}
