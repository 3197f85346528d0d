package migration

import (
	"encoding/json"
	"strings"

	"skep/store/object"
)

// mountedRecordPrefix replaces [object.PoolPrefix] in the name of a config that stays after its record has moved.
const mountedRecordPrefix = "pool-"

// movePoolRecords turns the configs in which the first release stored the records of the pool into objects of their own
// kind.
func movePoolRecords(s State) (steps []Step) {
	for c := range s.Configs {
		record := poolRecordOf(c)
		if record == nil {
			continue
		}
		isMounted := s.IsMounted(c.ID)
		steps = append(steps, Step{Old: c, Apply: func(tx Tx) {
			tx.Create(record)
			if isMounted {
				// The service's tasks could not start without the config. Under another name it is an ordinary one.
				kept := object.Copy(c)
				kept.Spec.Name = mountedRecordPrefix + strings.TrimPrefix(c.Spec.Name, object.PoolPrefix)
				tx.Update(kept)
				return
			}
			tx.Unused(c)
			tx.Delete(c)
		}})
	}
	return steps
}

// poolRecordOf returns the record that a config holds. It is nil for a config of a user.
func poolRecordOf(c *object.Config) *object.PoolContainer {
	var d object.PoolData
	if !strings.HasPrefix(c.Spec.Name, object.PoolPrefix) || json.Unmarshal(c.Spec.Data, &d) != nil {
		return nil
	}
	return &object.PoolContainer{
		ID: c.ID, Since: c.CreatedAt, Labels: c.Spec.Labels,
		Name: d.Name, Platform: d.Platform, Request: d.Request, Minor: d.Minor, Role: d.Role,
		Current: d.Current, Running: d.Running, Starting: d.Starting, Replaced: d.Replaced, Error: d.Error,
	}
}
