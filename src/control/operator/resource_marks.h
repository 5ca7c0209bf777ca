// What the operator keeps in the metadata of resources, so that every operator sees it: the finalizer of a Fleet, and the last
// valid spec. A spec may hold secrets, so it stays in its resource, where the same permissions guard it.
#pragma once

#include <string>

#include "control/operator/api_names.h"
#include "net/kube/client.h"

namespace tideline::fleet_operator {

inline constexpr const char* kFinalizer = "tideline.example/streams";
inline constexpr const char* kAppliedAnnotation = "tideline.example/applied";

bool has_finalizer(const Json& fleet);
// Null if there is none, or it was copied from another resource. As untrusted as the spec itself.
Json applied_spec(const Json& resource);

// These write only a difference, and only to the version that is given; false: the resource has changed since.
// `path`: of the collection.
Result<bool> set_finalizer(kube::Client& client, const std::string& path, const Json& fleet, bool is_wanted,
                           const CancelToken& cancel);
// Null removes it.
Result<bool> set_applied_spec(kube::Client& client, const std::string& path, const Json& resource, const Json& spec,
                              const CancelToken& cancel);

}  // namespace tideline::fleet_operator
