// AcceptedList: a site's accepted periods as the dashboard shows them. It reads their files only when those have changed.
// Thread-safe.
#pragma once

#include <functional>
#include <mutex>
#include <string>

#include <nlohmann/json.hpp>

namespace tideline::page {

class AcceptedList {
 public:
  // The periods in a site's folder. Without it the list is empty.
  using Read = std::function<nlohmann::json(const std::string& site)>;
  void read_with(Read read);

  nlohmann::json of(const std::string& site);
  // Adds the list to a reply of GET /sensors, and `accepted` to each alert that can be accepted.
  void add_to(nlohmann::json& reply, const std::string& site);

 private:
  std::mutex mutex_;
  // Guarded by mutex_:
  Read read_;
  std::string stamps_;
  nlohmann::json periods_ = nlohmann::json::array();
};

}  // namespace tideline::page
