// ZoneEditor: stages a zone that was drawn on the dashboard as an edit of the fleet file, which the coordinator checks and
// commits like any other. Requests come from any thread.
#pragma once

#include <functional>
#include <future>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <utility>

#include "core/base/result.h"

namespace tideline::site {
class FolderEdit;
}

namespace tideline::page {

// The fleet file's text after a request of POST /zones (docs/reference/apis.md). kCancelled if the zone in the file is not the
// one that the request started from. Pure.
Result<std::string> with_zone_edit(const std::string& text, const std::string& file, const std::string& request);

class ZoneEditor {
 public:
  // Starts a reload with that edit; the future holds the reply of control.h.
  using Reload = std::function<std::future<std::string>(const std::string& stage)>;
  ZoneEditor(std::string file, Reload reload) : file_(std::move(file)), reload_(std::move(reload)) {}
  ~ZoneEditor();
  ZoneEditor(const ZoneEditor&) = delete;
  ZoneEditor& operator=(const ZoneEditor&) = delete;

  // Ready once the zone is in effect. It waits for the edits of commands. kCancelled while another zone is being saved.
  std::future<Status> submit(std::string request);
  // Advances the edit in progress. Does not wait for the reload.
  void poll();

 private:
  struct Edit {
    std::string request;
    std::promise<Status> done;
    std::shared_ptr<site::FolderEdit> staged = nullptr;
    std::future<std::string> reloaded = {};
  };
  Status begin(Edit& edit) const;

  const std::string file_;
  const Reload reload_;
  std::mutex mutex_;
  std::optional<Edit> edit_;  // guarded by mutex_
};

}  // namespace tideline::page
