package volumes

// Two programs that write to one volume can corrupt it, so a swarm volume allows one writer unless it has the
// option shared. Under Compose, however, all services that mount a volume in one file may write to it.
//
// A deploy allows the same without opening the volume to other services. It lists each service's fellow writers, its
// partners, in a label, and this file infers the option shared from those labels. Without such a label, the
// services of one stack are partners. Only if a user sets shared explicitly, or lists the volume in
// [labelspec.Shared], may any task write, including two tasks of one slot. A [Claim] is one service's mount of a volume.

import (
	"maps"
	"path"
	"slices"

	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/swarm"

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
	// Docker's client lists no partners. Nor do earlier versions, which put the option into the mount of a folder.
	stack := v.Labels[StackLabel]
	ofFolder := v.Labels[labelspec.Folder] != "" || v.Labels[labelspec.File] != ""
	sameStack := stack != "" && stack == svc.Spec.Labels[StackLabel]
	isSetBySkep := sameStack || v.Labels[labelspec.SharedByServices] != ""
	return isSetBySkep && (ofFolder || optionsIn(m)["shared"] == "")
}

// ShareAmongServices sets the option shared of v on behalf of a service, in such a way that it counts as [Inferred].
func ShareAmongServices(v *object.Volume, by *swarm.ServiceSpec) {
	v.Options = maps.Collect(maps.All(v.Options))
	v.Options["shared"] = "true"
	if stack := v.Labels[StackLabel]; stack == "" || stack != by.Labels[StackLabel] {
		v.Labels = maps.Collect(maps.All(v.Labels))
		v.Labels[labelspec.SharedByServices] = "true"
	}
}

// KeepSharing lets the services that write to a local volume continue after its adoption as v, if they are of one stack or
// one of them allows that by its label.
func KeepSharing(v *object.Volume, claims []Claim) {
	writers := slices.DeleteFunc(slices.Clone(claims), func(c Claim) bool { return !writes(c) })
	hasOtherWriter := slices.ContainsFunc(writers, func(c Claim) bool { return c.Service != writers[0].Service })
	hasStranger := slices.ContainsFunc(writers, func(c Claim) bool { return !inOneStack(c, writers[0]) })
	isAllowed := slices.ContainsFunc(writers, func(c Claim) bool { return isListedShared(c.Service, c.Name, c.Mount) })
	if isAllowed || hasOtherWriter && !hasStranger {
		ShareAmongServices(v, &writers[0].Service.Spec)
	}
}

// StopsFirst returns the name of a volume that forces svc to be updated in the order stop-first, or "".
func StopsFirst(s *store.Snapshot, svc *object.Service) string {
	for _, use := range UsesIn(s, svc, 1) {
		if hasOneWriterInSlot(svc, use) {
			return use.Name
		}
	}
	return ""
}

// hasOneWriterInSlot reports whether svc writes to a volume, and no user has said that any task may. Inferred sharing
// allows other services to write, but not the old and the new task of one slot.
func hasOneWriterInSlot(svc *object.Service, use Use) bool {
	if use.Volume == nil || use.Mount.ReadOnly || isListedShared(svc, use.Name, use.Mount) {
		return false
	}
	return !OptionsOf(use.Volume).Shared || Inferred(use.Volume, svc, use.Mount)
}

// isListedShared reports whether the labels of svc let any task write to a volume. An anonymous volume is never shared: each
// replica has its own, so the only way out is to stop keeping it.
func isListedShared(svc *object.Service, name string, m *mount.Mount) bool {
	if name == object.AnonymousName(svc.Spec.Name, m.Target) && !BySlot(m) {
		isAnywhere := labelspec.DataAnywhere(svc.Spec.Labels)
		return isAnywhere(name) || isAnywhere(m.Target)
	}
	isShared := labelspec.DataShared(svc.Spec.Labels)
	return isShared(name) || isShared(m.Source)
}

// AllowWriters tells a user how to let several tasks of svc write to a volume or directory.
func AllowWriters(s *store.Snapshot, svc *object.Service, name string) string {
	for _, use := range UsesIn(s, svc, 1) {
		if use.Name == name && isAnonymousUse(svc, use) {
			return "give it the label " + labelspec.AddAnywhere(svc.Spec.Labels, path.Clean(use.Mount.Target)) + " if each task may start with an empty volume there"
		}
	}
	return "give it the label " + labelspec.AddShared(svc.Spec.Labels, name) + " if its tasks can safely share their files"
}

// isAnonymousUse reports whether a use of the first slot stands for an anonymous volume, which Skep or a deploy has named.
func isAnonymousUse(svc *object.Service, use Use) bool {
	return use.Name == object.AnonymousName(svc.Spec.Name, use.Mount.Target)
}

// SecondWriter returns a swarm volume to which the only task of old writes, and which next still mounts, or "". An
// anonymous volume without data does not count.
func SecondWriter(s *store.Snapshot, old, next *object.Service) string {
	before := UsesIn(s, old, 1)
	for _, use := range UsesIn(s, next, 1) {
		wroteBefore := slices.ContainsFunc(before, func(u Use) bool { return u.Name == use.Name && !u.Mount.ReadOnly })
		partners, _ := PartnersOf(old, use.Name)
		hadReplicas := slices.Contains(partners, old.Spec.Name)
		if !wroteBefore || hadReplicas || !hasOneWriterInSlot(next, use) {
			continue
		}
		if BySlot(use.Mount) {
			// A user who puts the slot into a name expects more replicas, but a deploy does so unasked for an anonymous volume.
			hasData := use.Volume.Home != "" && use.Volume.Vacant == 0
			if isAnonymousUse(next, use) && hasData && !labelspec.DataAnywhere(next.Spec.Labels)(path.Clean(use.Mount.Target)) {
				return use.Name
			}
		} else if use.Volume.Labels[labelspec.Anonymous] == "" || MayHaveData(use.Volume) {
			return use.Name
		}
	}
	return ""
}

// WrittenByReplicas returns a swarm volume to which all slots of svc write, although no user has said that any task may, or "".
func WrittenByReplicas(s *store.Snapshot, svc *object.Service) string {
	for _, use := range UsesIn(s, svc, 1) {
		if hasOneWriterInSlot(svc, use) && !BySlot(use.Mount) && optionsIn(use.Mount)["shared"] == "" {
			return use.Name
		}
	}
	return ""
}

// WrittenByBoth returns a swarm volume to which two services write, although no user has said that any task may, or "".
func WrittenByBoth(s *store.Snapshot, a, b *object.Service) string {
	for _, use := range UsesIn(s, a, 1) {
		isSame := func(other Use) bool { return other.Name == use.Name && hasOneWriterInSlot(b, other) }
		if hasOneWriterInSlot(a, use) && slices.ContainsFunc(UsesIn(s, b, 1), isSame) {
			return use.Name
		}
	}
	return ""
}

// MayHaveData reports whether a task has had a volume, and may have left files in it. Vacancy is some seconds out of
// date, so it counts only for anonymous volumes: many images declare one that they never use.
func MayHaveData(v *object.Volume) bool {
	isUnused := v.Labels[labelspec.Anonymous] != "" && v.Vacant > 0
	return v.Home != "" && !isUnused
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
	byLabel := isListedShared(c.Service, c.Name, c.Mount)
	saysShared := slices.Contains(partners, labelspec.Anybody) || sharedByMount || byLabel
	for _, o := range others {
		theirs, theyList := PartnersOf(o.Service, c.Name)
		// The services of a file are updated one after the other, so it is enough that either lists the other.
		weAllow := saysShared || slices.Contains(partners, o.Service.Spec.Name) || !listed && !theyList && inOneStack(c, o)
		theyAllow := slices.Contains(theirs, c.Service.Spec.Name) || slices.Contains(theirs, labelspec.Anybody) || isListedShared(o.Service, o.Name, o.Mount)
		usesPartners := listed || theyList || OptionsOf(e.New).Shared && Inferred(e.New, o.Service, o.Mount)
		eitherAllows := weAllow || theyAllow
		isExcluded := usesPartners && !eitherAllows
		if isNewWriter && isExcluded {
			return refuse("services %s and %s would both write to volume %s, and no Compose file mounts it in both: if %[2]s replaces %[1]s, remove %[1]s, as 'stack deploy --prune' does, "+
				"or give %[2]s the label %[4]s if the programs can safely share their files",
				o.Service.Spec.Name, c.Service.Spec.Name, c.Name, labelspec.AddShared(c.Service.Spec.Labels, c.Name))
		}
	}
	options := maps.Collect(maps.All(e.New.Options))
	// A client that lists no partners sends the services of its file one by one, so the stack stands for the file.
	hasFellow := slices.ContainsFunc(d.others[c.Name], func(o Claim) bool { return inOneStack(c, o) && (writes(o) || concurrent(c) > 1) })
	isOnlyWriter := len(others) == 0 && concurrent(c) == 1
	switch {
	case !listed && (byLabel && options["shared"] != "true" || hasFellow && options["shared"] == ""):
		ShareAmongServices(e.New, &c.Service.Spec)
		return nil
	case byLabel, listed && len(partners)+len(others) > 0:
		options["shared"] = "true"
	case listed:
		delete(options, "shared")
	case e.New.Labels[labelspec.SharedByServices] != "" && isOnlyWriter && !sharedByMount:
		delete(options, "shared") // the services for which it was set are gone
		delete(e.New.Labels, labelspec.SharedByServices)
	default:
		return nil
	}
	return e.SetOptions(options)
}

// inOneStack reports whether two claims come from one stack. The volume may be external, or adopted.
func inOneStack(a, b Claim) bool {
	stack := a.Service.Spec.Labels[StackLabel]
	return stack != "" && stack == b.Service.Spec.Labels[StackLabel]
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
	delete(labels, labelspec.SharedByServices)
	ofStack := labels[StackLabel] != "" || slices.ContainsFunc(claims, listed)
	if OptionsOf(e.New).Shared && ofStack {
		labels[labelspec.SharedByUser] = "true"
	}
	if !maps.Equal(labels, e.New.Labels) {
		e.New.Labels = labels
	}
}
