// KeptFeeds: the stored feed of each task, across outages and edits of the task. Coordinators and nodes use it. Not thread-safe.
#pragma once

#include <map>
#include <memory>
#include <string>
#include <vector>

#include "runtime/pipeline/stored_feed.h"

namespace tideline {

class KeptFeeds {
 public:
  // `folder`: of the spools; empty: nothing is stored.
  explicit KeptFeeds(std::string folder) : folder_(std::move(folder)) {}
  ~KeptFeeds();
  KeptFeeds(const KeptFeeds&) = delete;
  KeptFeeds& operator=(const KeptFeeds&) = delete;

  // The task's present feed if that can stand in for `next`. Otherwise `next`, which continues from its spool. `key` identifies
  // the task, and `name` is for people. REQUIRES: `next` is not open.
  std::shared_ptr<StoredFeed> adopt(const std::string& key, const std::string& name, std::shared_ptr<StoredFeed> next);
  void close(const std::string& key, StoredFeed::End end);
  std::vector<std::string> keys() const;
  // These two as in StoredFeed, for all.
  void tick(std::uint64_t secured) const;
  void pause(std::uint64_t secured) const;

 private:
  const std::string folder_;
  std::map<std::string, std::shared_ptr<StoredFeed>> feeds_;
};

}  // namespace tideline
