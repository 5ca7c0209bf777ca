// SharedList: a constant list whose copies share their elements, for what thousands of tasks have in common. A value.
#pragma once

#include <cstddef>
#include <memory>
#include <utility>
#include <vector>

namespace tideline::fleet {

template <class T>
class SharedList {
 public:
  using value_type = T;
  using const_iterator = typename std::vector<T>::const_iterator;

  SharedList() = default;
  explicit SharedList(std::vector<T> items) : items_(std::make_shared<const std::vector<T>>(std::move(items))) {}

  // Copies of one list return the same object.
  const std::vector<T>& items() const {
    static const std::vector<T> none;
    return items_ ? *items_ : none;
  }
  const_iterator begin() const { return items().begin(); }
  const_iterator end() const { return items().end(); }
  bool empty() const { return items().empty(); }
  std::size_t size() const { return items().size(); }
  const T& operator[](std::size_t index) const { return items()[index]; }
  void clear() { items_.reset(); }
  bool operator==(const SharedList& other) const { return items_ == other.items_ || items() == other.items(); }

 private:
  std::shared_ptr<const std::vector<T>> items_;
};

}  // namespace tideline::fleet
