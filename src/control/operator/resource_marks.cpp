#include "control/operator/resource_marks.h"

#include <algorithm>
#include <utility>

namespace tideline::fleet_operator {
namespace {

constexpr std::int64_t kAppliedVersion = 1;
constexpr std::chrono::seconds kMarkTimeout{5};

Result<bool> patch_metadata(kube::Client& client, const std::string& path, const Json& resource, Json metadata,
                            const CancelToken& cancel) {
  metadata["resourceVersion"] = kube::version_of(resource);
  const kube::Request request{.method = "PATCH",
                              .path = path + "/" + kube::name_of(resource),
                              .body = kube::text_of({{"metadata", std::move(metadata)}}),
                              .timeout = kMarkTimeout};
  TIDELINE_TRY(const kube::Reply reply, client.send(request, cancel));
  if (reply.status == kube::kConflict || reply.status == kube::kNotFound) return false;
  if (!reply.ok()) return reply.error();
  return true;
}

}  // namespace

bool has_finalizer(const Json& fleet) {
  const Json& all = kube::array_at(fleet, {"metadata", "finalizers"});
  return std::count(all.begin(), all.end(), Json(kFinalizer)) > 0;
}

Json applied_spec(const Json& resource) {
  const std::string& text = kube::text_at(resource, {"metadata", "annotations", kAppliedAnnotation});
  if (text.empty()) return {};
  const Result<Json> stored = kube::parse_object(text);
  if (!stored || kube::integer_at(*stored, {"version"}) != kAppliedVersion ||
      kube::text_at(*stored, {"uid"}) != kube::uid_of(resource))
    return {};
  return kube::value_at(*stored, {"spec"});
}

Result<bool> set_finalizer(kube::Client& client, const std::string& path, const Json& fleet, bool is_wanted,
                           const CancelToken& cancel) {
  if (has_finalizer(fleet) == is_wanted) return true;
  Json all = Json::array();
  for (const Json& other : kube::array_at(fleet, {"metadata", "finalizers"}))
    if (other != kFinalizer) all.push_back(other);
  if (is_wanted) all.push_back(kFinalizer);
  return patch_metadata(client, path, fleet, {{"finalizers", std::move(all)}}, cancel);
}

Result<bool> set_applied_spec(kube::Client& client, const std::string& path, const Json& resource, const Json& spec,
                              const CancelToken& cancel) {
  if (applied_spec(resource) == spec) return true;
  Json metadata;
  metadata["annotations"][kAppliedAnnotation] =
      spec.is_null() ? Json()
                     : Json(kube::text_of({{"version", kAppliedVersion}, {"uid", kube::uid_of(resource)}, {"spec", spec}}));
  return patch_metadata(client, path, resource, std::move(metadata), cancel);
}

}  // namespace tideline::fleet_operator
