#include "control/dashboard/patch.h"

#include <utility>

namespace tideline::page {

std::optional<nlohmann::json> patch_between(const nlohmann::json& before, const nlohmann::json& after) {
  nlohmann::json patch = nlohmann::json::object();
  // Both are sorted by key.
  auto old = before.begin();
  const auto drop_until = [&](const std::string* key) {
    for (; old != before.end() && (key == nullptr || old.key() < *key); ++old) patch[old.key()] = nullptr;
  };
  for (auto now = after.begin(); now != after.end(); ++now) {
    drop_until(&now.key());
    if (old == before.end() || old.key() != now.key()) {
      patch[now.key()] = now.value();
      continue;
    }
    if (old.value().is_object() && now.value().is_object()) {
      if (auto inner = patch_between(old.value(), now.value())) patch[now.key()] = std::move(*inner);
    } else if (old.value() != now.value()) {
      patch[now.key()] = now.value();
    }
    ++old;
  }
  drop_until(nullptr);
  return patch.empty() ? std::nullopt : std::optional(std::move(patch));
}

}  // namespace tideline::page
