// ZoneEditor: saves a zone that was drawn on the dashboard in the fleet file, and reloads the fleet. Requests come from any
// thread. The file is written only in poll(), so that the command's loop remains its only writer in this process.
#pragma once

#include <functional>
#include <future>
#include <mutex>
#include <optional>
#include <string>
#include <utility>

#include "core/base/result.h"

namespace tideline::page {

// The fleet file's text after a request of POST /zones (docs/reference/apis.md). kCancelled if the zone in the file is not the
// one that the request started from. Pure.
Result<std::string> with_zone_edit(const std::string& text, const std::string& file, const std::string& request);

class ZoneEditor {
 public:
  // Starts a reload; the future holds the reply of control.h.
  using Reload = std::function<std::future<std::string>()>;
  ZoneEditor(std::string file, Reload reload) : file_(std::move(file)), reload_(std::move(reload)) {}
  ~ZoneEditor();
  ZoneEditor(const ZoneEditor&) = delete;
  ZoneEditor& operator=(const ZoneEditor&) = delete;

  // Ready once the zone is in effect. A rejected reload restores the file. kCancelled while another edit is in progress.
  std::future<Status> submit(std::string request);
  // Advances the edit in progress. Does not wait for the reload.
  void poll();

 private:
  struct Edit {
    std::string request;
    std::promise<Status> done;
    std::string before = {}, after = {};  // the file
    std::future<std::string> reloaded = {};
  };
  Status begin(Edit& edit) const;
  Status finish(Edit& edit) const;
  Status replace(const std::string& expected, const std::string& text) const;

  const std::string file_;
  const Reload reload_;
  std::mutex mutex_;
  std::optional<Edit> edit_;  // guarded by mutex_
};

}  // namespace tideline::page
