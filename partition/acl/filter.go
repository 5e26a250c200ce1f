package acl

// A PatternType selects entries by the way in which they name resources. The values are those of Kafka's protocol.
type PatternType int8

// The pattern types.
const (
	AnyPattern PatternType = iota + 1 // literal and prefixed entries with exactly the filter's name
	Match                             // all entries that apply to the resource with the filter's name
	Literal
	Prefixed
)

// A Permission selects entries that allow or deny. The values are those of Kafka's protocol.
type Permission int8

// The permissions.
const (
	AnyPermission Permission = iota + 1
	Deny
	Allow
)

// Pattern returns Literal or Prefixed.
func (e Entry) Pattern() PatternType {
	if e.Prefixed {
		return Prefixed
	}
	return Literal
}

// Permission returns Allow or Deny.
func (e Entry) Permission() Permission {
	if e.Deny {
		return Deny
	}
	return Allow
}

// A Filter selects entries, like Kafka's AclBindingFilter. A nil string matches any value. Wildcards and
// [All] match only themselves, except for the name in a filter with the pattern [Match].
type Filter struct {
	ResourceType    ResourceType
	Name            *string
	Pattern         PatternType
	Principal, Host *string
	Operation       Operation
	Permission      Permission
}

// Validate returns an error if a field has an unknown value, such as zero.
func (f Filter) Validate() error {
	switch {
	case f.ResourceType != AnyResourceType && !f.ResourceType.Valid():
		return invalidf("unknown %v in a filter", f.ResourceType)
	case f.Operation != AnyOperation && !f.Operation.Valid():
		return invalidf("unknown %v in a filter", f.Operation)
	case f.Pattern < AnyPattern || f.Pattern > Prefixed:
		return invalidf("unknown pattern type %d in a filter", f.Pattern)
	case f.Permission < AnyPermission || f.Permission > Allow:
		return invalidf("unknown permission %d in a filter", f.Permission)
	}
	return nil
}

// Matches reports whether f selects e.
func (f Filter) Matches(e Entry) bool {
	return (f.ResourceType == AnyResourceType || f.ResourceType == e.Resource.Type) &&
		(f.Operation == AnyOperation || f.Operation == e.Operation) &&
		(f.Permission == AnyPermission || f.Permission == e.Permission()) &&
		nilOrEqual(f.Principal, e.Principal) && nilOrEqual(f.Host, e.Host) && f.matchesPattern(e)
}

func (f Filter) matchesPattern(e Entry) bool {
	if f.Pattern == Match {
		return f.Name == nil || e.coversName(*f.Name)
	}
	return (f.Pattern == AnyPattern || f.Pattern == e.Pattern()) && nilOrEqual(f.Name, e.Resource.Name)
}

func nilOrEqual(want *string, s string) bool { return want == nil || *want == s }
