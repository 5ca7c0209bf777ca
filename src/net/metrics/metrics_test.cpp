#include <cmath>
#include <limits>
#include <thread>
#include <vector>

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "net/metrics/exposition.h"
#include "net/metrics/histogram.h"

namespace tideline::metrics {
namespace {

using testing::HasSubstr;

constexpr CounterName kTestCounter{"b_total", "A \\ \"b\"\nc."};
constexpr GaugeName kTestGauge{"a", "A."};
constexpr HistogramName kTestHistogram{"h_seconds", "H."};

TEST(Exposition, GroupsFamiliesAndSumsDuplicateSeries) {
  Exposition exposition;
  exposition.add(kTestCounter, {{"x", "2"}}, std::uint64_t{1234567890123});
  exposition.add(kTestGauge, {}, 0.5);
  exposition.add(kTestCounter, {{"x", "1"}}, 1.0);
  exposition.add(kTestCounter, {{"x", "1"}}, 2.0);
  EXPECT_EQ(exposition.text(),
            "# HELP a A.\n# TYPE a gauge\na 0.5\n"
            "# HELP b_total A \\\\ \"b\"\\nc.\n# TYPE b_total counter\nb_total{x=\"1\"} 3\nb_total{x=\"2\"} 1234567890123\n");
}

TEST(Exposition, EscapesLabelValuesAndReplacesInvalidUtf8) {
  Exposition exposition;
  exposition.add(kTestGauge, {{"x", "a\\b\"c\nd"}, {"y", "\xc3\xa4\xff\xc3"}}, std::nan(""));
  exposition.add(kTestGauge, {{"x", ""}}, -std::numeric_limits<double>::infinity());
  EXPECT_THAT(exposition.text(), HasSubstr("a{x=\"a\\\\b\\\"c\\nd\",y=\"\xc3\xa4\xef\xbf\xbd\xef\xbf\xbd\"} NaN\n"));
  EXPECT_THAT(exposition.text(), HasSubstr("a{x=\"\"} -Inf\n"));
}

TEST(Histogram, BucketsAreCumulativeWithInclusiveBounds) {
  Histogram histogram;
  for (const double ms : {-1.0, std::nan(""), 200.0, 200.5, 60'000.0}) histogram.observe(Millis(ms));
  Exposition exposition;
  exposition.add(kTestHistogram, {{"x", "1"}}, histogram.counts());
  const std::string text = exposition.text();
  EXPECT_THAT(text, HasSubstr("h_seconds_bucket{x=\"1\",le=\"0.00025\"} 2\n"));
  EXPECT_THAT(text, HasSubstr("le=\"0.15\"} 2\nh_seconds_bucket{x=\"1\",le=\"0.2\"} 3\n"));
  EXPECT_THAT(text, HasSubstr("le=\"30\"} 4\nh_seconds_bucket{x=\"1\",le=\"+Inf\"} 5\n"));
  EXPECT_THAT(text, HasSubstr("h_seconds_sum{x=\"1\"} 60.4005\nh_seconds_count{x=\"1\"} 5\n"));
}

TEST(Histogram, CountsConcurrentObservations) {
  Histogram histogram;
  std::vector<std::jthread> threads;
  for (int i = 0; i < 4; ++i) {
    threads.emplace_back([&] {
      for (int n = 0; n < 10'000; ++n) histogram.observe(Millis(3));
    });
  }
  threads.clear();
  EXPECT_EQ(histogram.counts().count(), 40'000U);
  EXPECT_EQ(histogram.counts().sum_us, 120'000'000U);
}

}  // namespace
}  // namespace tideline::metrics
