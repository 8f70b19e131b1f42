package service

import (
	"cmp"
	"fmt"
	"reflect"
	"time"

	"raftlab/bench/target"
	"raftlab/kv/setting"
)

// SettingFields returns the client's settings, such as cacert, as tagged fields for
// [reflect.StructOf]. Their Go names start with "Client". The settings of each target.Connection
// must include them.
func (s *Service) SettingFields() []reflect.StructField {
	var fields []reflect.StructField
	add := func(zero any, name, tags, usage string, variable Text) {
		if !variable.IsZero() {
			usage += " (default: " + variable.Value + ")"
		}
		fields = append(fields, reflect.StructField{
			Name: fmt.Sprintf("Client%d", len(fields)),
			Type: reflect.TypeOf(zero),
			Tag:  reflect.StructTag(fmt.Sprintf("setting:%q usage:%q %s", name, usage, tags)),
		})
	}

	d := s.description
	if !d.StaleGet.IsZero() {
		strong, stale := s.consistencyNames()
		tags := fmt.Sprintf(`needs:"op=get,rmw,mixed" guarantee:"true" values:"%s,%s" default:%q`, strong, stale, strong)
		add("", "consistency", tags,
			"consistency of gets; "+stale+" gets are balanced over all endpoints and may return outdated values", Text{})
	}
	add(time.Duration(0), "attempt-timeout", `max:"1h"`,
		"how long to wait for a response before looking for another leader (0: no limit)", Text{})

	const external = `needs:"topology=external"`
	var file target.CredentialFile
	add(file, "cacert", external, "CA file for --endpoints", d.Credentials.CACert)
	add(file, "cert", external, "client certificate file for --endpoints", d.Credentials.Cert)
	add(file, "key", external, "private key file for cert", d.Credentials.Key)
	add("", "server-name", external,
		"name to expect in the certificates of --endpoints, if not their host; also the default of the header Host",
		d.Credentials.ServerName)
	add(false, "skip-verify", external+` default:"false"`, "accept any certificate from --endpoints", Text{})
	add(target.UserName(""), "user", external, "user name for --endpoints", d.Credentials.User)
	add(file, "password-file", external, "file with the user's password", d.Credentials.Password)
	if !d.Credentials.Token.IsZero() {
		add(file, "token-file", external, "file with the token for --endpoints", d.Credentials.Token)
	}
	if !d.Status.Port.IsZero() {
		add(0, "status-port", external+` max:"65535"`, "port at which the nodes at --endpoints serve their status", Text{})
	}
	return fields
}

// consistencyNames returns the values of the setting consistency.
func (s *Service) consistencyNames() (strong, stale string) {
	if names := s.description.Consistency; len(names) == 2 {
		return names[0].Value, names[1].Value
	}
	return "linearizable", "stale"
}

// credentialsHint tells the user how to supply a password or a token.
func (s *Service) credentialsHint() string {
	if token := s.description.Credentials.Token; !token.IsZero() {
		return fmt.Sprintf("set %s, or use --set token-file=FILE", token)
	}
	return s.passwordHint()
}

// passwordHint tells the user how to supply a password.
func (s *Service) passwordHint() string {
	if s.options.FromFlags && s.protocol == protocolRESP {
		return "use --user NAME:PASSWORD, which is not recorded; the name may be empty"
	}
	if s.options.FromFlags {
		return "use --user NAME:PASSWORD or --header 'NAME: VALUE', which are not recorded"
	}
	hint := "use --set user=NAME --set password-file=FILE"
	switch variables := s.description.Credentials; {
	case variables.Password.IsZero():
		return hint
	case variables.User.IsZero():
		return fmt.Sprintf("set %s, or %s", variables.Password, hint)
	default:
		return fmt.Sprintf("set %s and %s, or %s", variables.User, variables.Password, hint)
	}
}

// lookupSetting returns the value of a setting. settings may be nil.
func lookupSetting(settings any, name string) (string, bool) {
	if settings == nil {
		return "", false
	}
	field, ok := setting.Lookup(settings, name)
	return field.String(), ok
}

// settingValue returns the value of a setting, or "" if there is no such setting.
func settingValue(settings any, name string) string {
	value, _ := lookupSetting(settings, name)
	return value
}

func attemptTimeout(settings any) (time.Duration, error) {
	return time.ParseDuration(cmp.Or(settingValue(settings, "attempt-timeout"), "0"))
}
