package settings

import "slices"

// This file requires the settings for which no default is safe, because only the user knows the answer (E8).

// requireChoices runs when all else is right, so that one mistake causes one error.
func (g *Gateway) requireChoices(sections map[*Route]*section) {
	for _, r := range g.Routes {
		r.requireChoices(sections[r])
	}
	// One line at the top cures all routes, so one error is enough.
	if i := slices.IndexFunc(g.Routes, func(r *Route) bool { return r.Mode != "" && r.Service == "" }); i >= 0 {
		where := ""
		if g.input.File != "" {
			where = ", at the top of the file or in each route without pass"
		}
		sections[g.Routes[i]].fail("service", "is missing, so two services in this store would look like one. Give all gateways of this service one name, "+
			"the same for blue and green%s. A route that gets its first name keeps its records and its inbox", where)
	}
}

func (r *Route) requireChoices(s *section) {
	if r.ByDigest() && !s.has("methods") {
		s.fail("methods", "is missing, and key-from: digest has no default. With PATCH, the last of the updates 1, 2, 1 is lost. Without it, a PATCH that pays can run twice. "+
			"Set [POST], or [POST, PATCH] as until v0.14. The route then takes no other method, so give GET a route with pass")
	}
	if r.Stream && !s.has("stream-format") && !s.has("stream-end") {
		s.fail("stream", "needs stream-format or stream-end, or half a stream could be stored as whole. "+
			"To trust the end of the response, as until v0.14, set stream-format: %s", formatHTTP)
	}
	if r.Webhook != nil && r.Webhook.Schemes[0].Sequels != nil && !s.has("id-version") && !s.has("id") {
		s.fail("id-version", "is missing, and adyen has no default. Set 2 for a new route. 1 keeps the ids that v0.14 gave by default, but drops a recapture as a duplicate")
	}
}
