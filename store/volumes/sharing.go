package volumes

// Two programs that write to one volume can corrupt it, so a swarm volume allows one writer unless it has the
// option shared. Under Compose, however, all services that mount a volume in one file may write to it.
//
// A deploy allows the same without opening the volume to other services. It lists each service's fellow writers, its
// partners, in a label, and this file infers the option shared from those labels. Only if a user sets shared explicitly
// may any task write, including two tasks of one slot. A [Claim] is one service's mount of a volume.

import (
	"maps"
	"slices"

	"github.com/moby/moby/api/types/mount"

	"skep/store"
	"skep/store/labelspec"
	"skep/store/object"
)

// PartnersOf returns the services that may write to a volume together with svc. listed is false if the labels of svc
// have no entry for the volume, as when it was not deployed from a Compose file.
func PartnersOf(svc *object.Service, volume string) (partners []string, listed bool) {
	all, _ := labelspec.Partners(svc.Spec.Labels) // the API has refused a wrong label
	partners, listed = all[volume]
	return partners, listed
}

// Inferred reports whether the sharing of v, which svc mounts by m, was inferred by a deploy and not chosen by a user.
func Inferred(v *object.Volume, svc *object.Service, m *mount.Mount) bool {
	if v.Labels[labelspec.SharedByUser] != "" {
		return false
	}
	if partners, listed := PartnersOf(svc, v.Name); listed {
		return !slices.Contains(partners, labelspec.Anybody)
	}
	// Earlier versions list no partners. They make each named volume of a stack shared, and put the
	// option into the mount of a folder.
	stack := v.Labels[StackLabel]
	ofFolder := v.Labels[labelspec.Folder] != "" || v.Labels[labelspec.File] != ""
	sameStack := stack != "" && stack == svc.Spec.Labels[StackLabel]
	return sameStack && (ofFolder || optionsIn(m)["shared"] == "")
}

// StopsFirst returns the name of a volume that forces svc to be updated in the order stop-first, or "". Inferred sharing
// allows other services to write, but not the old and the new task of one slot.
func StopsFirst(s *store.Snapshot, svc *object.Service) string {
	for _, use := range UsesIn(s, svc, 1) {
		writesVolume := use.Volume != nil && !use.Mount.ReadOnly
		if writesVolume && Inferred(use.Volume, svc, use.Mount) {
			return use.Name
		}
	}
	return ""
}

// overlapsInSlot reports whether an update would run the old and the new task of a slot on v at the same time.
func overlapsInSlot(v *object.Volume, c Claim) bool {
	_, listed := PartnersOf(c.Service, c.Name)
	// If sharing is inferred, the orchestrator stops the old task first despite start-first (see StopsFirst).
	// A mount that names the driver and lists no partners still counts as overlapping, so the user sees the conflict.
	overruled := Inferred(v, c.Service, c.Mount) && (listed || !OfDriver(c.Mount))
	return StartsFirst(c.Service) && !overruled
}

func writes(c Claim) bool { return !c.Mount.ReadOnly && concurrent(c) > 0 }

// share derives the option shared from the partners that a service lists. It refuses a new writer that is not
// a partner of the current writers, such as a renamed service while the one with the old name still exists.
func (d *declaration) share(e *Edit, c Claim) error {
	partners, listed := PartnersOf(c.Service, c.Name)
	if !writes(c) || e.New.Labels[labelspec.SharedByUser] != "" {
		return nil
	}
	isNewWriter := !slices.ContainsFunc(d.before[c.Name], writes)
	others := slices.DeleteFunc(slices.Clone(d.others[c.Name]), func(o Claim) bool { return !writes(o) })
	sharedByMount := !listed && optionsIn(c.Mount)["shared"] != ""
	saysShared := slices.Contains(partners, labelspec.Anybody) || sharedByMount
	for _, o := range others {
		theirs, theyList := PartnersOf(o.Service, c.Name)
		// The services of a file are updated one after the other, so it is enough that either lists the other.
		weAllow := saysShared || slices.Contains(partners, o.Service.Spec.Name)
		theyAllow := slices.Contains(theirs, c.Service.Spec.Name) || slices.Contains(theirs, labelspec.Anybody)
		usesPartners := listed || theyList
		eitherAllows := weAllow || theyAllow
		isExcluded := usesPartners && !eitherAllows
		if isNewWriter && isExcluded {
			return refuse("services %s and %s would both write to volume %s, and no Compose file mounts it in both: if %[2]s replaces %[1]s, remove %[1]s, as 'stack deploy --prune' does, "+
				"or run 'skep volume update %[3]s -o shared=true' if the programs can safely share their files", o.Service.Spec.Name, c.Service.Spec.Name, c.Name)
		}
	}
	if !listed {
		return nil
	}
	options := maps.Collect(maps.All(e.New.Options))
	delete(options, "shared")
	if len(partners)+len(others) > 0 {
		options["shared"] = "true"
	}
	return e.SetOptions(options)
}

// NoteShared is called after a user has set or removed the option shared by hand. If the volume is now shared and
// deploys manage it, it gets the label [labelspec.SharedByUser], so that the next deploy leaves the option alone.
func (e *Edit) NoteShared(claims []Claim) {
	listed := func(c Claim) bool {
		_, is := PartnersOf(c.Service, c.Name)
		return is
	}
	labels := maps.Collect(maps.All(e.New.Labels))
	delete(labels, labelspec.SharedByUser)
	ofStack := labels[StackLabel] != "" || slices.ContainsFunc(claims, listed)
	if OptionsOf(e.New).Shared && ofStack {
		labels[labelspec.SharedByUser] = "true"
	}
	if !maps.Equal(labels, e.New.Labels) {
		e.New.Labels = labels
	}
}
