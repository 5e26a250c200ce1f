package delta

import (
	"flag"
	"testing"

	"github.com/samsalog/samsa/internal/test/overlay"
)

var tryMistakes = flag.Bool("mistakes", false, "build the tests with planted bugs, and require that each is detected")

func mistake(rule, name, file, old, replacement string) overlay.Bug {
	return overlay.Bug{Name: name, Rules: rule, Seed: 1, Edits: overlay.Replace(file, old, replacement)}
}

const (
	changeLogFile = "partition/delta/change_log.go"
	respondFile   = "partition/delta/respond.go"
	patchFile     = "partition/delta/patch.go"
)

var mistakeSuite = overlay.Suite{Search: "-test.run=^TestModel", Seeds: 100, Bugs: []overlay.Bug{
	mistake("EQUAL", "a copy of the cluster continues a view", changeLogFile, " || l.entries[base].lineage != lineage", ""),
	mistake("EQUAL", "a view that is too old is continued", changeLogFile, "!found || lineage == 0", "(!found && base > 0) || lineage == 0"),
	mistake("EQUAL", "a copy at the same offset is unchanged", changeLogFile, "&& !hasDiverged", "&& (true || !hasDiverged)"),
	mistake("EQUAL", "a resize touches no topic", changeLogFile, "table.Resize().Version != resize ||", "resize < 0 ||"),
	mistake("EQUAL", "a pin touches no partition", changeLogFile,
		"leave the state alone\n\t\t\te.partitions = append(e.partitions, r.ID)", "leave the state alone"),
	mistake("EQUAL", "a topic that the client never had is deleted", changeLogFile, ` && !x.created[c.id]`, ""),
	mistake("BOUNDED", "the change log forgets nothing", changeLogFile, "for l.size > l.limit {", "for false {"),
	mistake("EQUAL", "the scope ignores the ACLs", respondFile, "v.ACLs.AppendRules(&w, v.Caller, acl.Describe, acl.Topic)", ""),
	mistake("EQUAL", "the scope ignores super users", "partition/acl/policy.go", "w.Bool(p.restricts(c))", ""),
	mistake("EQUAL", "the ACLs cannot change during a poll", respondFile, " && extent.kind != complete && ", " && false && "),
	mistake("SECRET", "a deletion names a hidden topic", respondFile, "u.DeletedHidden.Add(c.id)", "@; u.Deleted = append(u.Deleted, c.id)"),
	mistake("SECRET", "a state names a hidden topic", respondFile, "visible[id] = !v.hides(name)", "visible[id] = name != \"\""),
	mistake("SECRET", "a deleted topic stays among the restored ones", respondFile,
		"withoutKeys(im.Restored, hidesTopic)", "withoutKeys(im.Restored, u.Hidden.Contains)"),
	mistake("SECRET", "the change of a hidden topic shows", respondFile, "x.kind == complete || x.created[t.ID]", "true"),
	mistake("EQUAL", "a deleted topic stays hidden", patchFile, "patchMap(v.Hidden, u.DeletedHidden,", "patchMap(v.Hidden, nil,"),
	mistake("EQUAL", "a partition keeps its pin and waiver", patchFile, "partitions[p.ID] = true", "_ = p"),
	mistake("FROZEN", "a state is changed in place", patchFile, "t.Partitions = slices.Clone(t.Partitions)", ""),
}}

func TestMistakesApplyToTheSource(t *testing.T) { mistakeSuite.CheckEdits(t) }

func TestMistakesAreDetected(t *testing.T) {
	if !*tryMistakes {
		t.Skip("-mistakes is not set")
	}
	mistakeSuite.Detect(t)
}
