#include "runtime/sinks/filter_state.h"

#include <filesystem>

#include "core/base/guard.h"
#include "core/base/log.h"
#include "core/platform/files.h"
#include "core/platform/private_file.h"
#include "runtime/sinks/event_json.h"

namespace tideline::answers {
namespace {

// Each write costs a page and two syncs.
constexpr std::chrono::seconds kSaveInterval{5};
// Thousands of cameras with dozens of classes each.
constexpr std::uint64_t kFilterStateBytesMax = 10'000'000;
constexpr int kFilterStateVersion = 1;

}  // namespace

FilterState::FilterState(std::string path) : path_(std::move(path)) {
  load();
  thread_ = std::thread([this] {
    for (bool is_last = false; !is_last;) {
      is_last = stopped_.wait_for(kSaveInterval);
      guarded("saving the state of event filters", [this] { save(); });
    }
  });
}

FilterState::~FilterState() {
  stopped_.cancel();
  thread_.join();
}

Counts FilterState::get(const std::string& key) const {
  const std::lock_guard lock(mutex_);
  const auto found = reported_.find(key);
  return found == reported_.end() ? Counts() : found->second;
}

void FilterState::set(const std::string& key, const Counts& reported) {
  const std::lock_guard lock(mutex_);
  if (reported.empty()) {
    reported_.erase(key);
  } else {
    reported_[key] = reported;
  }
}

// {"version": 1, "reported": {"KEY": {"person": 2}}}
void FilterState::load() {
  const auto text = read_file(path_, kFilterStateBytesMax);
  if (!text) return;
  // Unlike the ordered variant, this one never copies a value, which would recurse as deep as a damaged file nests.
  const nlohmann::json file = nlohmann::json::parse(*text, nullptr, false);
  if (!file.is_object() || !file.contains("reported") || !file["reported"].is_object() || !file.contains("version") ||
      file["version"] != kFilterStateVersion)
    return log(LogLevel::kWarning, path_ + " is damaged or of a later version; `changes` filters start from an empty scene");
  for (const auto& [key, counts] : file["reported"].items())
    for (const auto& [name, count] : counts.items())
      if (count.is_number_unsigned() && count > 0) reported_[key][name] = count.get<std::size_t>();
  saved_ = reported_;
}

void FilterState::save() {
  std::map<std::string, Counts> reported;
  {
    const std::lock_guard lock(mutex_);
    if (reported_ == saved_) return;
    reported = reported_;
  }
  // Its events are spooled meanwhile. Otherwise a crash could lose an alarm that counts as reported.
  (void)stopped_.wait_for(std::chrono::seconds(1));
  std::error_code failure;
  if (reported.empty()) {
    std::filesystem::remove(path_, failure);
  } else if (!write_private_file(path_, write_json(Json{{"version", kFilterStateVersion}, {"reported", reported}}))) {
    return;  // tried again at the next interval
  }
  if (!failure) saved_ = std::move(reported);
}

}  // namespace tideline::answers
