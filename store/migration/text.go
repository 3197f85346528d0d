package migration

import "skep/store/object"

// Level 6 has no place for these fields, and holds their values in texts:
//
//	field                      text
//	Task.Served                the end of the status message: "started; serves: 80 9100 http-ok"
//	Acknowledgement.Wording    Acknowledgement.What: "wording 2"
//	StackVariables.Supplied    entries of StackVariables.Missing: ".env:USER,PASSWORD"
//	Cluster.WireGuardDeclined  the swarm's label io.skep.wireguard-declined
//	Volume.Defaults            the volume's label io.skep.protection: {"New":true}
//	Volume.Stopped             the same label: {"Stopped":1}
//	Backup.SameDisk            the same label: {"SameDisk":"ID"}
//
// Such a field has the tag lowered:"text". It never makes an object need its level, because nothing is lost without it.

// fieldsLevel is the first format level that stores the fields.
const fieldsLevel object.Format = 7

// Raise moves what the texts of a decoded object hold into its fields, in place. The object must not be shared yet. An
// object that has the fields already stays as it is.
func Raise(o object.Object) {
	switch o := o.(type) {
	case *object.Task:
		if o.Served.IsZero() {
			report := RaiseStatus(o.Status)
			o.Status, o.Served = report.TaskStatus, report.Served
		}
	case *object.Cluster:
		RaiseWordings(o.Acknowledged)
		raiseDeclined(o)
	case *object.Stack:
		raiseSupplied(o.Variables)
	case *object.Release:
		raiseSupplied(o.Variables)
	case *object.Volume:
		raiseVolume(o)
	}
}

// Lower returns o as it is encoded at a level. It does not change o, but the result may share memory with it.
func Lower(o object.Object, level object.Format) object.Object {
	if level >= fieldsLevel {
		return o
	}
	switch o := o.(type) {
	case *object.Task:
		if o.Served.IsZero() {
			return o
		}
		lowered := *o
		lowered.Status = LowerStatus(o.Report())
		lowered.Served = object.Served{}
		return &lowered
	case *object.Cluster:
		lowered := *o
		lowered.Acknowledged = LowerWordings(o.Acknowledged)
		lowerDeclined(&lowered)
		return &lowered
	case *object.Stack:
		lowered := *o
		lowered.Variables = lowerSupplied(o.Variables)
		return &lowered
	case *object.Release:
		lowered := *o
		lowered.Variables = lowerSupplied(o.Variables)
		return &lowered
	case *object.Volume:
		return lowerVolume(o)
	default:
		return o
	}
}
